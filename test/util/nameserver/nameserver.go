// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package nameserver runs a DNS server for tests, whose answers may change from one query to the next.
package nameserver

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// maxQuery is the largest message that resolvers take by UDP (RFC 9715, section 3.1).
const maxQuery = 1232

// Names are the answers for each name, which ends with a dot: the sets of addresses that it has, one lookup after the
// other. The last one stays. A name without sets does not exist.
type Names map[string][][]string

// Server answers questions for A and AAAA by UDP, on loopback (RFC 1035).
type Server struct {
	address string
	names   Names
	mu      sync.Mutex
	lookups map[string]int
}

// Start runs a server until the test ends.
func Start(t testing.TB, names Names) *Server {
	t.Helper()
	conn, err := (&net.ListenConfig{}).ListenPacket(t.Context(), "udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })

	s := &Server{address: conn.LocalAddr().String(), names: names, lookups: map[string]int{}}
	go s.serve(conn)
	return s
}

// serve answers queries until the connection is closed.
func (s *Server) serve(conn net.PacketConn) {
	query := make([]byte, maxQuery)
	for {
		n, from, err := conn.ReadFrom(query)
		if err != nil {
			return
		}

		if response, err := s.answer(query[:n]); err == nil {
			_, _ = conn.WriteTo(response, from) // the client asks again
		}
	}
}

// Resolver asks this server only.
func (s *Server) Resolver() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "udp", s.address)
	}}
}

// Lookups is how often a name was looked up.
func (s *Server) Lookups(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lookups[name]
}

func (s *Server) answer(query []byte) ([]byte, error) {
	var message dnsmessage.Message
	if err := message.Unpack(query); err != nil {
		return nil, err
	}
	question := message.Questions[0]
	message.Response = true
	message.Additionals = nil

	addresses, known := s.nextAddresses(strings.ToLower(question.Name.String()), question.Type)
	if !known {
		message.RCode = dnsmessage.RCodeNameError
	}

	header := dnsmessage.ResourceHeader{Name: question.Name, Type: question.Type, Class: question.Class}
	for _, address := range addresses {
		if body := recordBody(netip.MustParseAddr(address), question.Type); body != nil {
			message.Answers = append(message.Answers, dnsmessage.Resource{Header: header, Body: body})
		}
	}
	return message.Pack()
}

// recordBody returns an address as a record of a type, or nil if it belongs to another address family.
func recordBody(address netip.Addr, kind dnsmessage.Type) dnsmessage.ResourceBody {
	switch {
	case address.Is4() && kind == dnsmessage.TypeA:
		return &dnsmessage.AResource{A: address.As4()}
	case address.Is6() && kind == dnsmessage.TypeAAAA:
		return &dnsmessage.AAAAResource{AAAA: address.As16()}
	default:
		return nil
	}
}

// nextAddresses returns the next set of a name. A lookup queries A and AAAA concurrently, so only A advances.
func (s *Server) nextAddresses(name string, kind dnsmessage.Type) ([]string, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	sets := s.names[name]
	if len(sets) == 0 {
		return nil, false
	}

	set := sets[min(s.lookups[name], len(sets)-1)]
	if kind == dnsmessage.TypeA {
		s.lookups[name]++
	}
	return set, true
}
