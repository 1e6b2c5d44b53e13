// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package child has what tests and the local control plane need to run a server as a child process.
package child

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
)

// FreeAddress returns a loopback address on which nothing listens. The port is below the kernel's ephemeral range, so
// no outgoing connection takes it before the server starts, or while the server is down.
func FreeAddress(ctx context.Context) (string, error) {
	for attempt := 1; ; attempt++ {
		address := fmt.Sprintf("127.0.0.1:%d", 20000+rand.IntN(10000))
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
		if err == nil {
			return address, listener.Close()
		}
		if attempt == 100 {
			return "", fmt.Errorf("finding a free port: %w", err)
		}
	}
}
