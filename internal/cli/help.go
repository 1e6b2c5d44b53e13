// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import "github.com/delegation-dev/delegation-operator/internal/view/screen"

const rootHelp = `Delegate work to A2A agents, reply to their questions, and fetch their results.

A RemoteAgent describes an agent. A Delegation is one job for that agent, or a reply to one of its questions.
The plugin stores these objects in the cluster, and the operator's process, the manager, does the rest.

For everything else, use kubectl and a manifest. These commands explain the fields:
  kubectl explain delegation.spec                    all settings of a job
  kubectl explain delegationschedule.spec            jobs that run on a schedule
  kubectl explain remoteagent.spec                   credentials, timeouts and rates

An administrator sets up the following with values of the operator's Helm chart:
  notifier.enabled         questions and results arrive in Slack, Teams or email
  ui.enabled               colleagues reply in a browser, without kubectl
  approverPolicy.enabled   only users with the delegation-operator-approver role may reply
  bucket                   large and confidential results are kept in S3

The guides, also for upgrading and uninstalling: ` + screen.DocsURL

const rootExample = "" +
	`  kubectl delegation agent add reviewer https://reviewer.example.com --bearer-from-file token.txt
  git diff | kubectl delegation create --agent reviewer --text 'Review this' --file - --wait > review.md`

const exitCodesHelp = `The exit codes of watch, result, --wait and get --exit-code:

  0    All jobs completed.
  1    The command failed.
  2    A job failed, was rejected, canceled or abandoned, or its message was not delivered.
  3    An agent is waiting for a reply or for credentials.
  4    The outcome is Unknown, and a user has to resolve it.
  5    A job was still in progress at the timeout. A job is also in progress between its retries.
  6    A user has to correct something first, such as a token, or a job whose result this job needs.
  7    The job completed, but a result is missing or can't be printed. Don't repeat the work.
  130  The command was interrupted. The job continues.

If several codes apply, the order of precedence is 1, 2, 4, 6, 3, 5, 7. If a job waits for the result of another
job that needs a user, it has that job's code.`

const completionHelp = `kubectl completes this plugin's commands, and the names of Delegations, agents and schedules.
Turn on kubectl's own completion, and put an executable file named kubectl_complete-delegation into your PATH:

  #!/bin/sh
  exec kubectl delegation __complete "$@"`

// globalFlagsHelp is the part of cobra's usage template that lists inherited flags.
const globalFlagsHelp = `Global Flags:
{{.InheritedFlags.FlagUsages | trimTrailingWhitespaces}}`
