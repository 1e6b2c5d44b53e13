// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package child helps tests and the local control plane run a server as a child process.
package child

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
)

// reservations keeps the sockets of FreeAddress from the garbage collector, which would close them.
var reservations sync.Map

// FreeAddress returns a loopback address on which nothing listens. The port is below the kernel's ephemeral range, so
// no outgoing connection takes it before the server starts, or while the server is down. The UDP port of the same
// number stays bound until this process ends, so that no other call returns the address, in any process.
func FreeAddress(ctx context.Context) (string, error) {
	for range 100 {
		address := fmt.Sprintf("127.0.0.1:%d", 20000+rand.IntN(10000))
		reservation, err := new(net.ListenConfig).ListenPacket(ctx, "udp", address)
		if err != nil {
			continue
		}
		reservations.Store(address, reservation)

		// A listener as the probe would outlive its Close in any child process that is between fork and exec.
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if errors.Is(err, syscall.ECONNREFUSED) {
			return address, nil
		}
		if err == nil {
			_ = conn.Close() // nothing was written
		}
	}

	return "", errors.Join(errors.New("found no free port"), ctx.Err())
}
