# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0

"""Builds the agent card, with the promises that the server keeps."""

from a2a.types import AgentCard, AgentExtension, AgentInterface, AgentSkill

RPC_PATH = "/a2a"

DEDUPLICATION = "https://a2a.delegation.dev/extensions/message-deduplication/v1"
REPORTED_WORK = "https://a2a.delegation.dev/extensions/reported-work/v1"


def default_card(name: str, description: str) -> AgentCard:
    return AgentCard(
        name=name,
        description=description,
        version="1.0.0",
        default_input_modes=["text/plain"],
        default_output_modes=["text/plain"],
        skills=[AgentSkill(id=name, name=name, description=description, tags=["agent"])],
    )


def complete_card(base: AgentCard, url: str, store_id: str, reports_all_work: bool) -> AgentCard:
    """Returns a copy of a card with the server's interface, capabilities and extensions."""
    card = AgentCard()
    card.CopyFrom(base)

    del card.supported_interfaces[:]
    card.supported_interfaces.append(
        AgentInterface(url=url + RPC_PATH, protocol_binding="JSONRPC", protocol_version="1.0")
    )

    card.capabilities.streaming = True
    card.capabilities.ClearField("push_notifications")
    card.capabilities.ClearField("extended_agent_card")

    extensions = {extension.uri: extension for extension in base.capabilities.extensions}
    extensions[DEDUPLICATION] = AgentExtension(uri=DEDUPLICATION, params={"retention": "72h", "storeId": store_id})
    if reports_all_work:
        extensions[REPORTED_WORK] = AgentExtension(uri=REPORTED_WORK)

    del card.capabilities.extensions[:]
    card.capabilities.extensions.extend(extensions.values())
    return card
