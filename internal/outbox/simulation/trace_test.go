// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/binary"
	"flag"
	"fmt"
	"hash/crc64"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

var traceFlag = flag.String("decisions", "", "the file in which TestDecisionTrace writes one hash per seed")

// TestDecisionTrace shows that a refactoring changes no decision. It hashes the input, the step and the gate of every decision in each
// schedule. Run it before and after, and compare the files:
//
//	go test ./internal/outbox/simulation -run TestDecisionTrace -decisions="$PWD/before.txt"
func TestDecisionTrace(t *testing.T) {
	if *traceFlag == "" {
		t.Skip("needs -decisions")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(800))

	var (
		out     strings.Builder
		encoded []byte
		table   = crc64.MakeTable(crc64.ECMA)
	)
	for offset := range uint64(*schedulesFlag) {
		var decisions, hash uint64
		next := func(state outbox.State) outbox.Step {
			step, gate := outbox.NextWithGate(state)

			// The simulation rarely calls NextWhileSending, so ask it about the same state, with and without a slow send.
			slow := state
			slow.ResponseDeadline = state.Now.Add(time.Hour)

			encoded = encoded[:0]
			for _, value := range []any{state, step, gate, outbox.NextWhileSending(state), outbox.NextWhileSending(slow)} {
				encoded = appendValue(encoded, reflect.ValueOf(&value).Elem())
			}
			hash = crc64.Update(hash, table, encoded)
			decisions++
			return step
		}

		seed := *seedFlag + offset
		violation := newSim(seed, defectHooks{next: next}).run()
		fmt.Fprintf(&out, "%d %d %016x %t\n", seed, decisions, hash, violation == nil)
	}

	if err := os.WriteFile(*traceFlag, []byte(out.String()), 0o600); err != nil {
		t.Fatal(err)
	}
}

// appendValue appends all that a value holds, including unexported fields. It omits the names of packages and fields, so those may change.
func appendValue(b []byte, v reflect.Value) []byte {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() || v.Type() == reflect.TypeFor[*time.Location]() {
			return append(b, 0)
		}
		if v.Kind() == reflect.Interface {
			b = append(b, v.Elem().Type().Name()...)
		}
		return appendValue(append(b, 1), v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			b = appendValue(b, v.Field(i))
		}
		return b
	case reflect.Slice, reflect.Array:
		b = binary.AppendUvarint(b, uint64(v.Len()))
		for i := range v.Len() {
			b = appendValue(b, v.Index(i))
		}
		return b
	case reflect.Map:
		var entries []string
		for key, value := range v.Seq2() {
			entries = append(entries, string(appendValue(appendValue(nil, key), value)))
		}
		slices.Sort(entries)
		return append(binary.AppendUvarint(b, uint64(v.Len())), strings.Join(entries, "")...)
	case reflect.String:
		return append(binary.AppendUvarint(b, uint64(v.Len())), v.String()...)
	case reflect.Bool:
		if v.Bool() {
			return append(b, 1)
		}
		return append(b, 0)
	default:
		if v.CanInt() {
			return binary.AppendVarint(b, v.Int())
		}
		return binary.AppendUvarint(b, v.Uint()) // panics for a kind that this function would miss
	}
}
