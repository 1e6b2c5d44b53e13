// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
)

// maxNamedBlocks is how many skipped blocks a message names.
const maxNamedBlocks = 3

// setAuthorities trusts each certificate of a bundle that can be read. The bundles of companies have old roots that Go
// refuses, such as those with a negative serial number. Skipping one never adds trust.
func (c *Credentials) setAuthorities(values [][]byte) error {
	const begin = "-----BEGIN"
	pool := x509.NewCertPool()
	var skipped []string
	for i, text := range bytes.Split(values[0], []byte(begin))[1:] { // pem.Decode skips damaged blocks without notice
		block, _ := pem.Decode(append([]byte(begin), text...))
		certificate, err := parseAuthority(block)
		if err != nil {
			skipped = append(skipped, fmt.Sprintf("block %d %v", i+1, err))
			continue
		}
		pool.AddCert(certificate)
		c.Authorities = append(c.Authorities, pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})...)
	}
	if more := len(skipped) - maxNamedBlocks; more > 0 {
		skipped = append(skipped[:maxNamedBlocks], fmt.Sprintf("and %d more", more))
	}
	switch named := strings.Join(skipped, "; "); {
	case c.Authorities == nil && named == "":
		return errAuthoritiesInvalid
	case c.Authorities == nil:
		return fmt.Errorf("%w (%s)", errAuthoritiesInvalid, named)
	case named != "":
		c.Warning = "The operator skips a part of the CA bundle of spec.tls: " + named
	}
	c.TLS.RootCAs = pool
	return nil
}

// parseAuthority reads a PEM block, which is nil if it is damaged. An error continues a sentence about the block.
func parseAuthority(block *pem.Block) (*x509.Certificate, error) {
	switch {
	case block == nil:
		return nil, errors.New("is cut off, or isn't PEM")
	case block.Type != "CERTIFICATE":
		return nil, fmt.Errorf("has the label %.32q", block.Type)
	}
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err == nil {
		return certificate, nil
	}
	var outline struct { // RFC 5280, section 4.1
		Signed struct {
			Version                             int `asn1:"optional,explicit,tag:0"`
			Serial, Algorithm, Issuer, Validity asn1.RawValue
			Subject                             pkix.RDNSequence
		}
	}
	if _, outlineErr := asn1.Unmarshal(block.Bytes, &outline); outlineErr != nil {
		return nil, fmt.Errorf("can't be read: %.80q", err.Error())
	}
	return nil, fmt.Errorf("with the subject %.80q can't be read: %.80q", outline.Signed.Subject, err.Error())
}
