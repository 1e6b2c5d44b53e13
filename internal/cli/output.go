// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/cli-runtime/pkg/printers"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// bindReport adds kubectl's output flags to a command that lists or reports something.
func (p *plugin) bindReport(c *cobra.Command) {
	p.output.AddFlags(c)
	c.Flag("output").Usage = strings.Replace(c.Flag("output").Usage, "(", "(wide, ", 1)
	c.Flags().BoolVar(&p.noHeaders, "no-headers", false, "don't print the header of a table")
}

// parseOutput validates -o.
func (p *plugin) parseOutput(c *cobra.Command) error {
	p.output.OutputFlagSpecified = p.isForProgram

	isReport := c.Flag("no-headers") != nil
	p.wide = isReport && *p.output.OutputFormat == "wide"
	if p.wide {
		*p.output.OutputFormat = ""
	}

	// As in kubectl, --template implies -o go-template.
	if !p.isForProgram() && *p.output.TemplatePrinterFlags.TemplateArgument != "" {
		*p.output.OutputFormat = "go-template"
	}

	_, err := p.output.ToPrinter()
	return err
}

// isForProgram reports whether the user chose a format for objects.
func (p *plugin) isForProgram() bool { return *p.output.OutputFormat != "" }

// printWritten reports a write, such as "created". With --wait, standard output is for the outcome, so the report goes
// to standard error.
func (p *plugin) printWritten(object client.Object, operation string) error {
	if p.allNamespaces {
		operation += " in namespace " + object.GetNamespace()
	}
	suffixes := map[string]string{"client": " (dry run)", "server": " (server dry run)"}
	operation += suffixes[p.dryRun]

	waits := p.wait && !p.isDryRun()
	if p.isForProgram() && !waits {
		return p.printObject(object)
	}

	out := p.Out
	if waits {
		out = p.ErrOut
	}
	return printers.NewTypeSetter(getScheme()).ToPrinter(&printers.NamePrinter{Operation: operation}).PrintObj(object, out)
}

// printObject prints an object in the -o format.
func (p *plugin) printObject(object runtime.Object) error {
	printer, err := p.output.ToPrinter()
	if err != nil {
		return err
	}

	var text strings.Builder
	if err := printer.PrintObj(object, &text); err != nil {
		return err
	}

	return p.printContent(text.String(), *p.output.OutputFormat)
}

// printList prints items in the -o format, as a List like those of kubectl. name returns an item's line for -o name.
func printList[T any](p *plugin, items []T, name func(T) string) error {
	if *p.output.OutputFormat == "name" {
		return printNames(p, items, name)
	}

	encoded, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": append([]T{}, items...)})
	if err != nil {
		return err
	}

	list := &unstructured.Unstructured{}
	if err := utiljson.Unmarshal(encoded, &list.Object); err != nil {
		return err
	}
	return p.printObject(list)
}

func printNames[T any](p *plugin, items []T, name func(T) string) error {
	if p.allNamespaces {
		return errors.New("-o name prints no namespaces, so the next command would act on other objects; " +
			"use -n NAMESPACE instead of -A")
	}

	for _, item := range items {
		p.printf("%s\n", name(item))
	}
	return nil
}

// printObjects prints objects of one of the operator's kinds as a List.
func printObjects[T client.Object](p *plugin, kind string, objects []T) error {
	for _, object := range objects {
		object.GetObjectKind().SetGroupVersionKind(v1alpha1.GroupVersion.WithKind(kind))
	}

	return printList(p, objects, func(object T) string { return qualifiedName(kind, object.GetName()) })
}

// printDelegations prints a List, or one object if the user has asked for a single Delegation.
func (p *plugin) printDelegations(list []*v1alpha1.Delegation, single bool) error {
	if single && len(list) == 1 {
		return p.printObject(list[0])
	}
	return printObjects(p, "Delegation", list)
}

// qualifiedName returns a name as kubectl prints it with -o name.
func qualifiedName(kind, name string) string {
	return fmt.Sprintf("%s.%s/%s", strings.ToLower(kind), v1alpha1.GroupVersion.Group, name)
}

// printTable prints a table whose first line is its header.
func (p *plugin) printTable(table string) {
	if p.noHeaders {
		_, table, _ = strings.Cut(table, "\n")
	}
	p.printf("%s", table)
}

// printContent escapes an agent's control characters on a terminal. A pipe gets the content unchanged.
func (p *plugin) printContent(text, format string) error {
	if format == "json" {
		text = escapeControls(text)
	} else if isTerminal(p.Out) {
		text = screen.Reveal(text)
	}

	_, err := io.WriteString(p.Out, text)
	return err
}

// escapeControls escapes the characters of a JSON text that a terminal would interpret.
func escapeControls(text string) string {
	var out strings.Builder
	for _, r := range text {
		control := unicode.IsControl(r) || unicode.Is(unicode.Cf, r)
		if control && r > 0x7e && r <= 0xffff {
			fmt.Fprintf(&out, `\u%04x`, r)
			continue
		}
		out.WriteRune(r)
	}
	return out.String()
}

// printf prints to standard output, without control characters.
func (p *plugin) printf(format string, args ...any) {
	_, _ = io.WriteString(p.Out, screen.Reveal(fmt.Sprintf(format, args...)))
}

// note prints a line to standard error, without control characters.
func (p *plugin) note(format string, args ...any) {
	_, _ = fmt.Fprintln(p.ErrOut, screen.Reveal(fmt.Sprintf(format, args...)))
}
