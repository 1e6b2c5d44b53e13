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

const (
	// pemBegin starts every PEM block.
	pemBegin = "-----BEGIN"
	// maxNamedBlocks limits how many skipped blocks a message lists.
	maxNamedBlocks = 3
)

// setAuthorities trusts every certificate in a CA bundle that can be parsed. Corporate bundles contain old roots that
// Go rejects, such as those with a negative serial number. Skipping them is safe, since it never adds trust.
func (c *Credentials) setAuthorities(values [][]byte) error {
	pool := x509.NewCertPool()
	var skipped []string

	// Split the bundle first, because pem.Decode silently skips damaged blocks.
	for i, text := range bytes.Split(values[0], []byte(pemBegin))[1:] {
		block, _ := pem.Decode(append([]byte(pemBegin), text...))
		certificate, err := parseAuthority(block)
		if err != nil {
			skipped = append(skipped, fmt.Sprintf("block %d %v", i+1, err))
			continue
		}

		pool.AddCert(certificate)
		c.Authorities = append(c.Authorities, pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})...)
	}

	if c.Authorities == nil {
		if len(skipped) == 0 {
			return errAuthoritiesInvalid
		}
		return fmt.Errorf("%w (%s)", errAuthoritiesInvalid, skippedSummary(skipped))
	}

	if len(skipped) > 0 {
		c.Warning = "The operator skips a part of the CA bundle of spec.tls: " + skippedSummary(skipped)
	}
	c.TLS.RootCAs = pool
	return nil
}

func skippedSummary(skipped []string) string {
	if len(skipped) <= maxNamedBlocks {
		return strings.Join(skipped, "; ")
	}
	return fmt.Sprintf("%s; and %d more", strings.Join(skipped[:maxNamedBlocks], "; "), len(skipped)-maxNamedBlocks)
}

// parseAuthority parses a PEM block, where nil stands for a damaged one. Its errors are worded to follow "block N".
func parseAuthority(block *pem.Block) (*x509.Certificate, error) {
	if block == nil {
		return nil, errors.New("is cut off, or isn't PEM")
	}
	if block.Type != "CERTIFICATE" {
		return nil, fmt.Errorf("has the label %.32q", block.Type)
	}

	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, explainInvalidCertificate(block.Bytes, err)
	}
	return certificate, nil
}

// explainInvalidCertificate includes the certificate's subject if possible, so that the user can find it in the bundle.
func explainInvalidCertificate(der []byte, cause error) error {
	// The leading fields of a certificate; see https://www.rfc-editor.org/rfc/rfc5280#section-4.1.
	var outline struct {
		Signed struct {
			Version   int `asn1:"optional,explicit,tag:0"`
			Serial    asn1.RawValue
			Algorithm asn1.RawValue
			Issuer    asn1.RawValue
			Validity  asn1.RawValue
			Subject   pkix.RDNSequence
		}
	}
	if _, err := asn1.Unmarshal(der, &outline); err != nil {
		return fmt.Errorf("can't be read: %.80q", cause.Error())
	}
	return fmt.Errorf("with the subject %.80q can't be read: %.80q", outline.Signed.Subject, cause.Error())
}
