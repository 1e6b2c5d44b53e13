// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// These limit how much garbage accumulates between two collections, unless GOGC is set.
const (
	// minGCPercent applies to a large heap. That is mostly cached objects, so more frequent collections cost less than
	// more memory.
	minGCPercent = 50
	// minGarbageBytes applies to a small heap, which would otherwise be collected after every few jobs.
	minGarbageBytes = 48 << 20
	// minLiveBytes bounds the percentage, by which the runtime also multiplies its own minimum heap size.
	minLiveBytes = 12 << 20
)

func setupGC() {
	// This fails outside a container, where there is no memory limit to apply.
	_, _ = memlimit.Set()

	if os.Getenv("GOGC") == "" {
		adjustGCPercent(struct{}{})
	}
}

// adjustGCPercent fits the percentage to the live heap, now and after each collection.
func adjustGCPercent(struct{}) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(gcPercent(live[0].Value.Uint64()))

	// The next collection frees this object.
	runtime.AddCleanup(new(*byte), adjustGCPercent, struct{}{})
}

func gcPercent(liveBytes uint64) int {
	return max(minGCPercent, int(100*minGarbageBytes/max(liveBytes, minLiveBytes)))
}
