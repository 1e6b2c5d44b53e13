// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

// framework is an agent framework with the shop's agent. It is a row of the table in docs/contributing/frameworks.md.
type framework struct {
	title string
	// directory has the program, the lock file and remoteagent.yaml. It is relative to the repository's root.
	directory string
	program   string
	// mainPackage is the package whose version the table shows.
	mainPackage string
	env         []string
	// resumes is true if the agent continues its tasks after a restart.
	resumes bool
	// deduplicates is true if the agent needs no proxy for that.
	deduplicates bool
	// reportsTools is true if the agent's tasks show what its tools have returned, which spec.expect.tools needs.
	reportsTools bool
	// raisedCall is how a job lists a call that has raised an exception. It is empty unless the agent reports its tools.
	raisedCall listing
	// deviations has each incorrect outcome and its explanation, by the scenario's id.
	deviations map[string]exception
}

// listing is how status.tools shows a call that hasn't succeeded.
type listing string

const (
	listedInDoubt listing = "in doubt"
	listedFailed  listing = "failed"
	notListed     listing = "not listed"
)

var frameworks = []*framework{
	adkExample, langGraphExample,
	adkPython, langGraph, strandsPython, pydanticAI, agentFramework, ag2, crewAI, agno, openAIAgents,
	kagentADK, kagentLangGraph,
	adk, mastra, strands, voltAgent,
}

var adkExample = &framework{
	title:        "ADK Python with our package",
	directory:    "examples/python-adk",
	program:      "agent.py",
	mainPackage:  "google-adk",
	resumes:      true,
	deduplicates: true,
	reportsTools: true,
	raisedCall:   listedInDoubt,
}

var langGraphExample = &framework{
	title:        "LangGraph with our package",
	directory:    "examples/python-langgraph",
	program:      "agent.py",
	mainPackage:  "langgraph",
	resumes:      true,
	deduplicates: true,
	reportsTools: true,
	raisedCall:   listedInDoubt,
}

var adkPython = &framework{
	title:        "ADK Python",
	directory:    "test/interop/python/adk-python",
	program:      "agent.py",
	mainPackage:  "google-adk",
	reportsTools: true,
	raisedCall:   listedInDoubt,
	deviations: map[string]exception{
		"fail": {want: "Failed, without the model's error", why: hidesError},
	},
}

var langGraph = &framework{
	title:        "LangGraph's Agent Server",
	directory:    "test/interop/python/langgraph",
	program:      "serve.py",
	mainPackage:  "langgraph-api",
	env:          []string{"LANGGRAPH_CLI_NO_ANALYTICS=1", "LANGGRAPH_NO_VERSION_CHECK=1", "LOG_LEVEL=WARNING"},
	reportsTools: true,
	raisedCall:   notListed,
	deviations: map[string]exception{
		"fail": {want: "Failed, without the model's error", why: hidesError},
	},
}

var strandsPython = &framework{
	title:       "Strands Python",
	directory:   "test/interop/python/strands-python",
	program:     "agent.py",
	mainPackage: "strands-agents",
	deviations: map[string]exception{
		"fail":          {want: "Failed, without the model's error", why: hidesError},
		"lost-response": {want: "Unknown", why: listsNoTasks},
	},
}

var pydanticAI = &framework{
	title:       "Pydantic AI",
	directory:   "test/interop/python/pydantic-ai",
	program:     "agent.py",
	mainPackage: "pydantic-ai-slim",
	deviations: map[string]exception{
		"approve":       {want: "Failed, no question", why: failsOnQuestion},
		"reject":        {want: "Failed, no question", why: failsOnQuestion},
		"lost-response": {want: "Unknown", why: listsNoTasks},
	},
}

var agentFramework = &framework{
	title:       "Agent Framework",
	directory:   "test/interop/python/agent-framework",
	program:     "agent.py",
	mainPackage: "agent-framework-core",
	deviations: map[string]exception{
		"approve": {want: "Failed, no question", why: failsOnQuestion},
		"reject":  {want: "Failed, no question", why: failsOnQuestion},
	},
}

var ag2 = &framework{
	title:       "AG2",
	directory:   "test/interop/python/ag2",
	program:     "agent.py",
	mainPackage: "ag2",
	deviations: map[string]exception{
		"approve": {want: "Failed, no question", why: failsOnQuestion},
		"reject":  {want: "Failed, no question", why: failsOnQuestion},
		"fail":    {want: "Failed, without the model's error", why: hidesError},
		"refine":  {want: "Completed, wrong result", why: forgetsConversation},
	},
}

var crewAI = &framework{
	title:       "CrewAI",
	directory:   "test/interop/python/crewai",
	program:     "agent.py",
	mainPackage: "crewai",
	env:         []string{"CREWAI_DISABLE_TELEMETRY=true", "CREWAI_TRACING_ENABLED=false"},
	deviations: map[string]exception{
		"approve":       {want: "Completed, no question", why: crewBlocksTool},
		"reject":        {want: "Completed, no question", why: crewBlocksTool},
		"cancel":        {want: "Canceled, tool ran", why: ignoresCancel},
		"lost-response": {want: "Unknown", why: listsNoTasks},
		"refine":        {want: "Completed, wrong result", why: forgetsConversation},
	},
}

var agno = &framework{
	title:       "Agno",
	directory:   "test/interop/python/agno",
	program:     "agent.py",
	mainPackage: "agno",
	env:         []string{"AGNO_TELEMETRY=false"},
	deviations: map[string]exception{
		"tool":          {want: "Completed, with earlier text", why: joinsTexts},
		"approve":       {want: "Working, no question", why: agnoHidesQuestion},
		"reject":        {want: "Working, no question", why: agnoHidesQuestion},
		"cancel":        {want: "Canceled, tool ran", why: ignoresCancel},
		"lost-response": {want: "Unknown", why: listsNoTasks},
	},
}

var openAIAgents = &framework{
	title:       "OpenAI Agents SDK",
	directory:   "test/interop/python/openai-agents",
	program:     "agent.py",
	mainPackage: "openai-agents",
	env:         []string{"OPENAI_AGENTS_DISABLE_TRACING=1"},
}

var kagentADK = &framework{
	title:        "kagent's ADK runtime",
	directory:    "test/interop/python/kagent-adk",
	program:      "agent.py",
	mainPackage:  "kagent-adk",
	reportsTools: true,
	raisedCall:   listedInDoubt,
	deviations: map[string]exception{
		"cancel":        {want: "CancelRefused, then Completed, tool ran", why: refusesCancel},
		"lost-response": {want: "Unknown", why: listsNoTasks},
	},
}

var kagentLangGraph = &framework{
	title:        "kagent's LangGraph runtime",
	directory:    "test/interop/python/kagent-langgraph",
	program:      "agent.py",
	mainPackage:  "kagent-langgraph",
	reportsTools: true,
	raisedCall:   listedInDoubt,
	deviations: map[string]exception{
		"fail":          {want: "Failed, without the model's error", why: kagentHidesError},
		"cancel":        {want: "CancelRefused, then Completed, tool ran", why: refusesCancel},
		"lost-response": {want: "Unknown", why: listsNoTasks},
	},
}

var adk = &framework{
	title:        "ADK JS",
	directory:    "examples/adk",
	program:      "agent.mjs",
	mainPackage:  "@google/adk",
	reportsTools: true,
	raisedCall:   listedFailed,
	deviations: map[string]exception{
		"cancel":        {want: "CancelRefused, then Completed, tool ran", why: refusesCancel},
		"lost-response": {want: "Unknown", why: listsNoTasks},
	},
}

var mastra = &framework{
	title:       "Mastra",
	directory:   "examples/mastra",
	program:     "agent.mjs",
	mainPackage: "@mastra/core",
	env:         []string{"MASTRA_TELEMETRY_DISABLED=1"},
	deviations: map[string]exception{
		"tool":   {want: "Completed, with earlier text", why: joinsTexts},
		"cancel": {want: "Canceled, tool ran", why: ignoresCancel},
	},
}

var strands = &framework{
	title:       "Strands JS",
	directory:   "examples/strands",
	program:     "agent.mjs",
	mainPackage: "@strands-agents/sdk",
	deviations: map[string]exception{
		"tool":          {want: "Completed, with earlier text", why: joinsTexts},
		"cancel":        {want: "CancelRefused, then Completed, tool ran", why: refusesCancel},
		"lost-response": {want: "Unknown", why: listsNoTasks},
	},
}

var voltAgent = &framework{
	title:       "VoltAgent",
	directory:   "examples/voltagent",
	program:     "agent.mjs",
	mainPackage: "@voltagent/core",
	env:         []string{"NODE_ENV=production"}, // otherwise @voltagent/core 2.10.0 downloads a model list
	deviations: map[string]exception{
		"approve":       {want: "Failed (ExpectationNotMet), no question", why: voltSkipsQuestion},
		"reject":        {want: "Failed (ExpectationNotMet), no question", why: voltSkipsQuestion},
		"fail":          {want: "Unknown", why: voltFailsCall},
		"throttled":     {want: "Unknown", why: voltFailsCall},
		"cancel":        {want: "Completed, tool ran", why: voltHidesTask},
		"lost-response": {want: "Unknown", why: listsNoTasks},
		"restart":       {want: "Unknown", why: voltLosesCall},
	},
}

// The footnotes of the table. Each names the framework's fault, and what the user can do.
const (
	joinsTexts = "The framework joins what the model says before and after a tool call, and marks no boundary. " +
		"Instruct the model to call tools without comment."

	forgetsConversation = "The framework starts each task without the earlier messages of its context. " +
		"Repeat what the agent needs in the follow-up."

	failsOnQuestion = "The agent can't ask for an approval over A2A, so it fails the task. " +
		"The tool doesn't run. Approve before you delegate."
	crewBlocksTool = "CrewAI can't ask for an approval over A2A, so the agent's hook blocks the tool, and the task completes without it. " +
		"Approve before you delegate."
	agnoHidesQuestion = "Agno reports a task that waits for an approval as working. " +
		"The tool doesn't run. Set `spec.activeDeadlineSeconds`, and approve before you delegate."
	voltSkipsQuestion = "VoltAgent reports a task that waits for an approval as completed, without a result. " +
		"The tool doesn't run, and the job fails. Don't use `needsApproval` over A2A; approve before you delegate."

	hidesError       = "The framework doesn't pass the error's message on. Read the agent's log."
	kagentHidesError = "The runtime puts the error's message only into metadata, which the job doesn't show. Read the agent's log."
	voltFailsCall    = "VoltAgent responds with an internal error instead of a failed task, so tools may have run. " +
		"The Delegation becomes `Unknown` with the error. Check the effects, then use `kubectl delegation resolve`."

	refusesCancel = "The framework can't cancel a task. " +
		"The Delegation says so, and follows the task to its end. Stop the work at the agent."
	ignoresCancel = "The framework reports the task as canceled, but lets the model and its tools continue. " +
		"Check the effects, and require an approval for a tool that must not run after a cancel."
	voltHidesTask = "VoltAgent responds only when the task has ended, so the operator has no task id to cancel. Stop the work at the agent."

	listsNoTasks = "The framework can't list tasks, and it doesn't deduplicate. " +
		"The operator doesn't resend. Put [the proxy](../dedup-proxy.md) in front."

	voltLosesCall = "VoltAgent responds only when the task has ended, so the call breaks before the operator " +
		"has a task id. The Delegation becomes `Unknown`. Check the effects, then use `kubectl delegation resolve`."
)
