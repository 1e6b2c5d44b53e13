// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/go-logr/logr"
)

// This file is the log of all managers. It is discarded unless a scenario records it, because it slows a schedule down.

// mostVerbose is the level of logr's V(5), beyond which only client-go logs.
const mostVerbose slog.Level = -5

// managerLog is global, like controller-runtime's logger.
var managerLog recordedLog

type recordedLog struct {
	mu          sync.Mutex
	isRecording bool
	lines       []string
}

// recordLog records the log until a schedule ends.
func recordLog(t *testing.T) *recordedLog {
	managerLog.reset(true)
	t.Cleanup(func() { managerLog.reset(false) })
	return &managerLog
}

func (l *recordedLog) logger() logr.Logger {
	return logr.FromSlogHandler(slog.NewTextHandler(l, &slog.HandlerOptions{Level: l}))
}

func (l *recordedLog) reset(isRecording bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.isRecording = isRecording
	l.lines = nil
}

// Level implements slog.Leveler.
func (l *recordedLog) Level() slog.Level {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.isRecording {
		return mostVerbose
	}
	return slog.LevelError
}

// Write takes one line.
func (l *recordedLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.isRecording {
		l.lines = append(l.lines, string(line))
	}
	return len(line), nil
}

// find returns the lines that have a text.
func (l *recordedLog) find(text string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()

	return slices.DeleteFunc(slices.Clone(l.lines), func(line string) bool { return !strings.Contains(line, text) })
}
