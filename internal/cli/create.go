// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"
	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/inherit"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// draft is a Delegation that is about to be created. Most flags write directly into it.
type draft struct {
	*plugin
	v1alpha1.Delegation
	// schedule names the DelegationSchedule whose template replaces the flags.
	schedule string
	// from names the Delegation whose message and settings replace the flags.
	from string
	// partFlags add the parts of the flags, in their order. They run when the command does, because reading standard
	// input while flags are parsed would block --help and shell completion.
	partFlags []func(context.Context) error
	// files are those that need a ConfigMap. inlineFilesBytes is the size of the others, as JSON.
	files            []largeFile
	inlineFilesBytes int
}

const createExample = `  # Pipe a diff in, and the result out
  git diff | kubectl delegation create --agent reviewer --text 'Review this' --file - --wait > review.md

  # Start one job for an event, however often the event arrives
  kubectl delegation create --message-id event-4711 --agent finance --text 'Check invoice 4711'

  # Send a message with two tables that are in a ConfigMap
  kubectl delegation create reconcile-2026-09 --agent finance --text 'Reconcile September 2026' \
    --from-configmap september/ledger.csv --from-configmap september/bank.csv

  # Pass a result on to another agent, and wait. Running this again follows the same Delegation
  kubectl delegation create review-2026-09 --agent audit --from-artifact reconcile-2026-09/report.md --wait

  # Do completed work once more, under a new messageId
  kubectl delegation create reconcile-again --from reconcile-2026-09

  # A manifest for Git. By its messageId the operator finds the task again, if the agent deduplicates or lists tasks
  kubectl delegation create reconcile-2026-09 --agent finance --text 'Reconcile September 2026' \
    --dry-run=client -o yaml`

func (p *plugin) create() *cobra.Command {
	d := &draft{plugin: p}
	c := &cobra.Command{
		Use:   "create [NAME] --agent AGENT (--text TEXT | --data JSON | --file PATH | --url URL)...",
		Short: "Send a job to an agent",
		Long: `Create a Delegation, or print its manifest. Without NAME, the name is generated. With --wait, the job's
main result goes to standard output, and its progress to standard error.

The message has its parts in the order of the flags. Most agents don't see a text file's name, so the plugin puts
the text "File NAME:" in front of the file.

A file has at most 1 MiB. Above 256 KiB, or if the files add up to 512 KiB, it goes into a ConfigMap that is deleted
with the Delegation. Put a larger file into object storage, and send a link with --url.

With --message-id, or with NAME and --wait, you can repeat the command. It then finds the existing job and sends
nothing. That also holds if a ConfigMap that the message refers to has changed.

For other fields of the spec, edit the output of --dry-run=client -o yaml.`,
		Example: createExample, ValidArgsFunction: cobra.NoFileCompletions,
		RunE: p.action(0, 1, func(ctx context.Context, args []string) error {
			if d.Name = trimKind(cmp.Or(args...)); len(args) == 0 {
				d.Name = d.generateName()
			}
			if err := d.checkAgentName(ctx); err != nil {
				return err
			}
			return d.submit(ctx)
		}),
	}
	f := c.Flags()
	f.Func("agent", "RemoteAgent that gets the message, as `[NAMESPACE/]NAME`", func(name string) (err error) {
		d.Spec.AgentRef.Namespace, d.Spec.AgentRef.Name, err = cache.SplitMetaNamespaceKey(trimKind(name))
		return err
	})
	f.StringVar(&d.Spec.ContextID, "context-id", "", "contextId, the conversation; a new one by default")
	f.StringVar(&d.schedule, "from-schedule", "", "DelegationSchedule to run now, even if it is suspended or busy")
	f.StringVar(&d.from, "from", "", "Delegation whose message and settings to copy, to do its work once more")
	bindChoice(c, (*string)(&d.Spec.Output.Store), "store", "",
		"where to keep the results; Bucket keeps them out of the cluster", "ConfigMap", "Bucket", "None")
	d.bind(c)
	d.bindLimits(c)
	for _, flag := range []string{"agent", "context-id", "text", "data", "file", "url", "from-configmap", "from-secret",
		"from-artifact", "part", "metadata", "extension", "accept", "store", "ttl", "deadline", "retries"} {
		c.MarkFlagsMutuallyExclusive("from-schedule", flag)
		c.MarkFlagsMutuallyExclusive("from", flag)
	}
	c.MarkFlagsMutuallyExclusive("from-schedule", "label")
	c.MarkFlagsMutuallyExclusive("from-schedule", "from")
	utilruntime.Must(c.RegisterFlagCompletionFunc("from", p.completeDelegations(0, nil)))
	utilruntime.Must(c.RegisterFlagCompletionFunc("agent", p.completeAgents(0)))
	utilruntime.Must(c.RegisterFlagCompletionFunc("from-schedule", p.completeSchedules()))
	return c
}

// bindLimits adds the flags that only a job has.
func (d *draft) bindLimits(c *cobra.Command) {
	f, s := c.Flags(), &d.Spec
	f.Func("ttl", "delete the job and its results a `DURATION` after its end, such as 30d", func(text string) error {
		ttl, err := parseAge(text)
		s.TTLSecondsAfterFinished = new(int32(min(math.Ceil(ttl.Seconds()), math.MaxInt32)))
		return err
	})
	f.Func("deadline", "cancel the task if it takes longer than `DURATION`, such as 15m", func(text string) error {
		deadline, err := parseAge(text)
		s.ActiveDeadlineSeconds = new(int64(math.Ceil(deadline.Seconds())))
		return err
	})
	f.Func("retries", "run the job again if its task fails, at most `N` times", func(text string) error {
		limit, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return errors.New("give a number, such as 3")
		}
		s.Retry = &v1alpha1.RetryPolicy{Limit: int32(limit)}
		return nil
	})
}

// generateName returns a name such as reviewer-5f3a9c1e02b7. If the user has given a messageId, the name derives
// from it, so that a repeated command finds the same Delegation.
func (d *draft) generateName() string {
	prefix := cmp.Or(d.schedule, trimKind(d.from), d.Spec.AgentRef.Name)
	digest := sha256.Sum256([]byte(cmp.Or(d.Spec.MessageID, uuid.NewString())))
	return fmt.Sprintf("%s-%x", strings.TrimRight(prefix[:min(len(prefix), 40)], ".-"), digest[:6])
}

// checkAgentName refuses an agent's name that looks mistyped, because spec.agentRef can't be corrected later. Any other
// missing agent only causes a warning, since the Delegation waits for its agent.
func (d *draft) checkAgentName(ctx context.Context) error {
	if d.Spec.AgentRef.Name == "" || d.dryRun == "client" {
		return nil
	}
	key := client.ObjectKey{Namespace: cmp.Or(d.Spec.AgentRef.Namespace, d.namespace), Name: d.Spec.AgentRef.Name}
	_, err := d.getAgent(ctx, key.String())
	missing, ok := errors.AsType[*missingAgentError](err)
	switch {
	case !ok: // users of a shared agent may not be allowed to read it
	case len(missing.similar) > 0:
		return fmt.Errorf("--agent: %w", missing)
	default:
		d.note("warning: %v. The job waits for it.", missing)
	}
	return nil
}

func (p *plugin) refine() *cobra.Command {
	d := &draft{plugin: p}
	c := &cobra.Command{
		Use: "refine NAME [TEXT]", Short: "Ask for a revision of a result",
		Long:    "Create a job that refers to the task of NAME, in the same conversation. It is sent when NAME has finished.",
		Example: "  kubectl delegation refine reconcile-2026-09 'Leave out bank fees' --name revise-2026-09",
		RunE:    p.action(1, 2, d.submitRefinement), ValidArgsFunction: p.completeDelegations(1, nil),
	}
	c.Flags().StringVar(&d.Name, "name", "", "name of the new Delegation; NAME-refine-N by default")
	d.bind(c)
	d.bindLimits(c)
	return c
}

func (d *draft) submitRefinement(ctx context.Context, args []string) error {
	target, err := d.getDelegation(ctx, args[0])
	if err != nil {
		return err
	}
	compose.Refine(&d.Delegation, target)
	d.Labels = inherit.Labels(target.Labels, d.Labels)
	if d.Name == "" {
		all, _, err := d.listDelegations(ctx, "")
		if err != nil {
			return err
		}
		d.Name = compose.RefinementName(target.Name, all)
	}
	if len(args) > 1 {
		part, err := d.readText(ctx, args[1])
		if err != nil {
			return fmt.Errorf("TEXT: %w", err)
		}
		d.Spec.Message.Parts = slices.Insert(d.Spec.Message.Parts, 0, part)
	}
	if !record.IsFinished(target) {
		d.note("%s is not done; this is sent once it is.", target.Name)
	}
	return d.submit(ctx)
}

// submit creates the Delegation, or shows what would be created.
func (d *draft) submit(ctx context.Context) error {
	object, err := d.build(ctx)
	if err == nil {
		err = d.checkFiles(ctx, object)
	}
	if err != nil {
		return err
	}
	if !d.isDryRun() {
		// Only a manifest needs a generated messageId. The operator knows that one of its own was never sent before, so a
		// retry after an outage needs no --force.
		object.Spec.MessageID = d.Spec.MessageID
	}
	if d.dryRun != "client" {
		err = compose.Create(ctx, d.writer, object)
	}
	if apierrors.IsAlreadyExists(err) {
		return d.followExisting(ctx, object)
	} else if err != nil {
		return err
	}
	return d.finish(ctx, object, "created")
}

// build returns the Delegation of the flags, of a schedule's template, or of --from.
func (d *draft) build(ctx context.Context) (*v1alpha1.Delegation, error) {
	if d.schedule != "" {
		s := &v1alpha1.DelegationSchedule{}
		if err := d.client.Get(ctx, client.ObjectKey{Namespace: d.namespace, Name: d.schedule}, s); err != nil {
			return nil, fmt.Errorf("--from-schedule: %w", err)
		}
		if s.DecodeError != "" {
			return nil, fmt.Errorf("--from-schedule: %s; correct it with kubectl edit", s.DecodeError)
		}
		return schedule.NewManualRun(s, d.Name, cmp.Or(d.Spec.MessageID, uuid.NewString()), time.Now())
	}
	switch {
	case d.from != "":
		return d.buildCopy(ctx)
	case len(d.Spec.Message.Parts) == 0:
		return nil, errors.New("the message is empty; give --text TEXT, --data JSON, --file PATH or --url URL. " +
			"An argument without a flag is the name of a job")
	case d.Spec.AgentRef.Name == "":
		return nil, errors.New("--agent is missing; give one that kubectl get remoteagents shows, or NAMESPACE/NAME")
	}
	d.nameFiles(d.Name)
	return compose.Complete(d.Delegation, d.namespace)
}

// buildCopy returns a new job with the message and the settings of another. It omits labels, because schedules and
// GitOps tools would take the copy for their own.
func (d *draft) buildCopy(ctx context.Context) (*v1alpha1.Delegation, error) {
	source, err := d.getDelegation(ctx, d.from)
	if err != nil {
		return nil, fmt.Errorf("--from: %w", err)
	}
	if source.DecodeError != "" {
		return nil, fmt.Errorf("--from: %s; correct it with kubectl edit", source.DecodeError)
	}
	if to := source.Spec.Continues; to != nil {
		return nil, fmt.Errorf("--from: %s is a reply to one question; give its job, %s", source.Name, to.Name)
	}
	if err := d.copyFiles(ctx, source); err != nil {
		return nil, fmt.Errorf("--from: %w", err)
	}
	d.nameFiles(d.Name)
	job := v1alpha1.Delegation{ObjectMeta: d.ObjectMeta, Spec: source.Spec}
	s := &job.Spec
	s.MessageID, s.Author = d.Spec.MessageID, ""
	s.Attempted, s.Suspend, s.Cancel = false, false, false
	s.NotAfter, s.Resolution, s.RetryRequest = nil, nil, nil
	return compose.Complete(job, d.namespace)
}

// printDryRun prints a Delegation after the ConfigMaps of its files.
func (d *draft) printDryRun(object *v1alpha1.Delegation, operation string) error {
	if d.dryRun == "client" && !d.hasNamespaceFlag && d.schedule == "" {
		object.Namespace = ""
	}
	for _, cm := range d.buildConfigMaps(object) {
		if err := d.printObject(cm, operation); err != nil {
			return err
		}
		if *d.output.OutputFormat == "yaml" {
			d.printf("---\n")
		}
	}
	if len(d.files) > 0 && d.isForProgram() {
		d.note("note: apply this with --server-side. A ConfigMap from a manifest isn't deleted with its Delegation.")
	}
	return d.printObject(object, operation)
}

// finish stores the files of a created Delegation, prints it, and watches it if the user asked for that.
func (d *draft) finish(ctx context.Context, object *v1alpha1.Delegation, operation string) error {
	if d.isDryRun() {
		return d.printDryRun(object, operation)
	}
	if err := d.storeFiles(ctx, object); err != nil {
		return err
	}
	if err := d.printObject(object, operation); err != nil || !d.wait {
		return err
	}
	return d.awaitResult(ctx, object)
}

// followExisting makes create repeatable: it accepts the Delegation that already has this name and message.
func (d *draft) followExisting(ctx context.Context, wanted *v1alpha1.Delegation) error {
	existing, err := d.getDelegation(ctx, wanted.Name)
	if err != nil {
		return err
	}
	switch field := d.findDifference(wanted, existing); {
	case existing.DeletionTimestamp != nil:
		return fmt.Errorf("%s already exists and is being deleted: wait for that, or use another name", existing.Name)
	case field != "":
		return fmt.Errorf("%s already exists with a different spec.%s: use another name and messageId, or see %s",
			existing.Name, field, d.prompt.Command("describe", existing))
	case !d.wait && d.Spec.MessageID == "":
		return fmt.Errorf("%s already exists with this message: add --wait to follow it, or use another name to send "+
			"the message again", existing.Name)
	}
	return d.finish(ctx, existing, "unchanged")
}

// findDifference names a field of the spec that makes two Delegations different messages; empty if there is none.
// Generated ids don't count.
func (d *draft) findDifference(wanted, existing *v1alpha1.Delegation) string {
	switch a, b := &wanted.Spec, &existing.Spec; {
	case d.Spec.MessageID != "" && a.MessageID != b.MessageID:
		return "messageId"
	case d.schedule != "" && schedule.OwnerName(existing) == d.schedule:
		return "" // the message may contain the time of the first command
	case wanted.AgentKey() != existing.AgentKey():
		return "agentRef"
	case !isSameJSON(a.Message, b.Message):
		return "message"
	case !isSameJSON(a.RequestMetadata, b.RequestMetadata):
		return "requestMetadata"
	case d.Spec.ContextID != "" && a.ContextID != b.ContextID:
		return "contextId"
	case b.Continues != nil:
		return "continues"
	case !slices.Equal(a.Refines, b.Refines):
		return "refines"
	case !slices.Equal(a.AcceptedOutputModes, b.AcceptedOutputModes):
		return "acceptedOutputModes"
	}
	return ""
}

// isSameJSON compares values as the API server stores them: it sorts the keys of data and rewrites its numbers.
func isSameJSON(a, b any) bool {
	var stored [2][]byte
	for i, value := range []any{a, b} {
		var decoded any
		text, err := json.Marshal(value)
		if err != nil || utiljson.Unmarshal(text, &decoded) != nil {
			return false
		}
		stored[i], _ = json.Marshal(decoded) // it came from JSON
	}
	return bytes.Equal(stored[0], stored[1])
}

// bind adds the flags that create, refine and reply share.
func (d *draft) bind(c *cobra.Command) {
	f, s := c.Flags(), &d.Spec
	bindAdd := func(name, usage string, add func(context.Context, string) error) {
		f.Func(name, usage+"; may be repeated", func(value string) error {
			d.partFlags = append(d.partFlags, func(ctx context.Context) error {
				if err := add(ctx, value); err != nil {
					return fmt.Errorf("--%s %q: %w", name, screen.Line(value, 60), err)
				}
				return nil
			})
			return nil
		})
	}
	bindPart := func(name, usage string, parse func(string) (v1alpha1.Part, error)) {
		bindAdd(name, usage, func(_ context.Context, value string) error {
			part, err := parse(value)
			s.Message.Parts = compose.AppendPart(s.Message.Parts, part)
			return err
		})
	}
	bindAdd("text", "send a `TEXT`, or standard input for -", func(ctx context.Context, value string) error {
		part, err := d.readText(ctx, value)
		s.Message.Parts = append(s.Message.Parts, part)
		return err
	})
	bindPart("data", "send a `JSON` object", parseData)
	bindAdd("file", "send the file at `PATH`, or standard input for -; at most 1 MiB", d.addFile)
	bindPart("url", "send a link: the agent fetches the `URL`", parseURL)
	bindPart("from-configmap", "send `NAME/KEY` of a ConfigMap", compose.ReferToConfigMap)
	bindPart("from-secret", "send `NAME/KEY` of a Secret", compose.ReferToSecret)
	bindPart("from-artifact", "wait for the main result or a named one, `DELEGATION[/NAME]`, and send it", parseArtifact)
	bindAdd("part", "send a part exactly as a manifest has it, in `JSON`", func(_ context.Context, value string) error {
		part, err := parsePart(value)
		s.Message.Parts = append(s.Message.Parts, part)
		return err
	})
	f.Func("metadata", "metadata of the message: a `JSON` object", func(value string) error {
		part, err := parseData(value)
		s.Message.Metadata = part.Data
		return err
	})
	f.StringArrayVar(&s.Message.Extensions, "extension", nil, "URI of a protocol extension to use; may be repeated")

	f.StringVar(&s.MessageID, "message-id", "", "messageId, which finds the task again after a deletion; new by default")
	f.StringArrayVar(&s.AcceptedOutputModes, "accept", nil, "media type that the agent may return; may be repeated")
	f.StringToStringVar(&d.Labels, "label", nil, "label of the Delegation, `KEY=VALUE`; may be repeated")

	utilruntime.Must(c.RegisterFlagCompletionFunc("from-artifact", d.completeDelegations(0, nil)))
	d.bindWait(c)
	d.bindWrite(c)
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		for _, add := range d.partFlags {
			if err := add(c.Context()); err != nil {
				return err
			}
		}
		return nil
	}
}

// readText returns the part for a text argument, which is standard input for "-".
func (p *plugin) readText(ctx context.Context, text string) (v1alpha1.Part, error) {
	if text != stdinArgument {
		return parseText(text)
	}
	content, err := p.readStdin(ctx)
	if err != nil {
		return v1alpha1.Part{}, err
	}
	return parseText(string(decodeUTF16(content)))
}

// parseText refuses invalid bytes. JSON would replace them, and the agent would get a different text.
func parseText(text string) (v1alpha1.Part, error) {
	if !utf8.ValidString(text) {
		return v1alpha1.Part{}, errors.New("it is not UTF-8; convert it, for example with iconv")
	}
	if len(text) > maxInlineFileBytes {
		return v1alpha1.Part{}, errors.New("it has more than 256 KiB; attach it with --file")
	}
	return v1alpha1.Part{Text: &text}, nil
}

func parseData(text string) (v1alpha1.Part, error) {
	if !utf8.ValidString(text) || !json.Valid([]byte(text)) || !gjson.Parse(text).IsObject() {
		return v1alpha1.Part{}, errors.New(`write a JSON object in UTF-8, such as '{"approve": true}'`)
	}
	return v1alpha1.Part{Data: &apiextensionsv1.JSON{Raw: []byte(strings.TrimSpace(text))}}, nil
}

func parsePart(text string) (part v1alpha1.Part, err error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	if _, err := parseData(text); err != nil || decoder.Decode(&part) != nil {
		return part, errors.New(`write an element of spec.message.parts, such as '{"data": {}, "metadata": {}}'`)
	}
	return part, nil
}

func parseArtifact(text string) (v1alpha1.Part, error) {
	ref := &v1alpha1.ArtifactReference{}
	if ref.Delegation, ref.Name, _ = strings.Cut(text, "/"); ref.Delegation == "" || strings.HasSuffix(text, "/") {
		return v1alpha1.Part{}, errors.New(
			"write DELEGATION for its main result, or DELEGATION/NAME, such as extract/invoices.csv")
	}
	return v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: ref}}, nil
}
