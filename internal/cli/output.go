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

	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// isForProgram reports whether the user chose a format for objects.
func (p *plugin) isForProgram() bool { return *p.output.OutputFormat != "" }

// printObject prints an object in the -o format. Without -o it prints the name and the operation, such as "created".
// With --wait that line goes to standard error, because standard output is for the result.
func (p *plugin) printObject(object runtime.Object, operation string) error {
	if namespaced, ok := object.(client.Object); ok && p.allNamespaces && operation != "" {
		operation += " in namespace " + namespaced.GetNamespace()
	}

	suffixes := map[string]string{"client": " (dry run)", "server": " (server dry run)"}
	p.output.NamePrintFlags.Operation = operation + suffixes[p.dryRun]
	printer, err := p.output.ToPrinter()
	if err != nil {
		return err
	}

	var text strings.Builder
	if err := printer.PrintObj(object, &text); err != nil {
		return err
	}

	if p.wait && !p.isForProgram() && !p.isDryRun() {
		p.note("%s", strings.TrimSpace(text.String()))
		return nil
	}
	return p.printContent(text.String(), *p.output.OutputFormat)
}

// printValue prints a value as YAML, or as JSON with -o json.
func (p *plugin) printValue(value any) error {
	text, err := yaml.Marshal(value)
	if p.format == "json" {
		text, err = json.MarshalIndent(value, "", "    ")
		text = append(text, '\n')
	}
	return errors.Join(err, p.printContent(string(text), p.format))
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
