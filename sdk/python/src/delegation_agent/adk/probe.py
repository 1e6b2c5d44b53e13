# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""The workflow of the self-test, with a node, a tool, a callback and a custom agent."""

from collections.abc import AsyncGenerator
from typing import Any

from google.adk import Event, Runner, Workflow
from google.adk.agents import BaseAgent, InvocationContext, LlmAgent
from google.adk.apps import App
from google.adk.models import BaseLlm, LlmRequest, LlmResponse
from google.adk.sessions import InMemorySessionService
from google.genai.types import GenerateContentResponseUsageMetadata, ModelContent, Part, UserContent

from ..run import Run
from ..server.self_test import Witness
from .attempt import Attempt, current_attempt

NODE = "the node node"
TOOL = "a call of tool"
CALLBACK = "the callback callback"
AGENT = "the agent custom"
TITLES = {NODE, TOOL, CALLBACK, AGENT}


async def probe(run: Run, witness: Witness) -> None:
    async def node() -> str:
        witness(NODE)
        return "Probe"

    async def tool() -> str:
        """Probes."""
        witness(TOOL)
        return "Probed."

    async def callback(**_arguments: Any) -> None:
        witness(CALLBACK)

    class Custom(BaseAgent):
        async def _run_async_impl(self, ctx: InvocationContext) -> AsyncGenerator[Event]:
            witness(AGENT)
            yield Event(author=self.name)

    kinds = ("before_model", "after_model", "before_tool", "after_tool", "after_agent")
    callbacks: dict[str, Any] = {f"{kind}_callback": callback for kind in kinds}
    agent = LlmAgent(name="agent", model=_Model(model="probe"), tools=[tool], **callbacks)
    app = App(name="probe", root_agent=Workflow(name="probe", edges=[("START", node, agent, Custom(name="custom"))]))

    current_attempt.set(Attempt(run))
    runner = Runner(app=app, session_service=InMemorySessionService(), auto_create_session=True)
    async for _event in runner.run_async(
        user_id="probe", session_id=run.task.context_id, new_message=UserContent("Probe")
    ):
        pass


class _Model(BaseLlm):
    async def generate_content_async(
        self, llm_request: LlmRequest, stream: bool = False
    ) -> AsyncGenerator[LlmResponse]:
        has_called = any(content.role == "model" for content in llm_request.contents)
        content = ModelContent("Done." if has_called else Part.from_function_call(name="tool", args={}))

        # ADK logs a warning for a response without usage.
        yield LlmResponse(content=content, usage_metadata=GenerateContentResponseUsageMetadata(prompt_token_count=1))
