// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2apb/v1"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-json-experiment/json/jsontext"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// maxSignatures bounds what one card costs. A card has several while its key is replaced.
const maxSignatures = 8

// algorithms has no symmetric one: a verifier must not be able to sign.
var algorithms = []jose.SignatureAlgorithm{jose.ES256, jose.ES384, jose.ES512, jose.RS256, jose.PS256, jose.EdDSA}

var (
	errMalformed  = errors.New("the agent card has no canonical form")
	errUnsigned   = errors.New("the agent card is not signed")
	errKeyUnknown = errors.New("the agent card is signed with an unknown key")
	errInvalid    = errors.New("no signature of the agent card is valid")
)

// SignedCard is a card with a valid signature.
type SignedCard struct {
	// Payload is the JSON that was signed. Nothing else of the served document may be used.
	Payload []byte
	v1alpha1.CardSignature
}

// VerifyCard verifies a card with the keys from PublicKeys, and if necessary with newer ones. An error is an *Error.
func (k *Provider) VerifyCard(
	ctx context.Context, ra *v1alpha1.RemoteAgent, c Credentials, keys Keys, document []byte,
) (SignedCard, error) {
	card, err := verifyCard(document, keys)
	if errors.Is(err, errKeyUnknown) || errors.Is(err, errInvalid) {
		if newer, loadErr := k.loadKeys(ctx, ra, c.Authorities, minKeyAge); loadErr == nil {
			card, err = verifyCard(document, newer)
		}
	}
	source := "the set at spec.verification.jwksURL"
	if ref := ra.Spec.Verification.SecretRef; ref != nil {
		source = fmt.Sprintf("key %q of Secret %q in namespace %s", ref.Key, ref.Name, ra.Namespace)
	}
	remedy := "whether the card was changed, and to sign it with a key from " + source
	switch {
	case err == nil:
		return card, nil
	case errors.Is(err, errUnsigned):
		remedy = "to sign it, or remove spec.verification"
	case errors.Is(err, errKeyUnknown):
		remedy = "whether the key is theirs, and add it to " + source
	}
	return SignedCard{}, &Error{Reason: v1alpha1.ReasonCardUntrusted, Cause: err, Message: fmt.Sprintf(
		"%.512v. Ask the agent's owner %s. Nothing is sent meanwhile, and the card is read again", err, remedy)}
}

// verifyCard requires one valid signature (A2A 1.0, section 8.4). The SDK's a2acrypto would reject valid cards: those
// signed with PS256, without a kid, or without their default values. It also accepts duplicate members and crit.
func verifyCard(document []byte, keys Keys) (SignedCard, error) {
	card, err := parseObject(document)
	if err != nil {
		return SignedCard{}, fmt.Errorf("%w: %w", errMalformed, err)
	}
	entries, isList := card["signatures"].([]any)
	switch {
	case card["signatures"] == nil, isList && len(entries) == 0:
		return SignedCard{}, errUnsigned
	case !isList, len(entries) > maxSignatures:
		return SignedCard{}, fmt.Errorf("%w: signatures isn't a list of at most %d", errInvalid, maxSignatures)
	}
	delete(card, "signatures")
	payloads, err := listPayloads(card)
	if err != nil {
		return SignedCard{}, fmt.Errorf("%w: %w", errMalformed, err)
	}
	var unknown, invalid []string
	for i, entry := range entries {
		jws, err := parseSignature(entry)
		var signed SignedCard
		if err == nil {
			signed, err = verifySignature(jws, payloads, keys)
		}
		switch {
		case err == nil:
			return signed, nil
		case errors.Is(err, errKeyUnknown):
			unknown = append(unknown, fmt.Sprintf("kid %.64q", jws.Signatures[0].Protected.KeyID))
		default:
			invalid = append(invalid, fmt.Sprintf("signature %d %v", i, err))
		}
	}
	if invalid != nil {
		return SignedCard{}, fmt.Errorf("%w: %s", errInvalid, strings.Join(invalid, "; "))
	}
	return SignedCard{}, fmt.Errorf("%w: %s", errKeyUnknown, strings.Join(unknown, ", "))
}

// parseObject refuses JSON that the signer may have read differently, such as duplicate names (RFC 8785, section 3.1).
func parseObject(text []byte) (map[string]any, error) {
	canonical := jsontext.Value(text).Clone()
	if err := canonical.Canonicalize(); err != nil {
		return nil, err
	}
	// Canonicalize replaces a number beyond the range of float64 with the largest one. Unmarshal refuses it.
	if err := json.Unmarshal(text, new(any)); err != nil {
		return nil, err
	}
	var object map[string]any
	if json.Unmarshal(canonical, &object) != nil || object == nil {
		return nil, errors.New("it isn't a JSON object")
	}
	return object, nil
}

// parseSignature reads an AgentCardSignature, without its unprotected header.
func parseSignature(entry any) (*jose.JSONWebSignature, error) {
	members, _ := entry.(map[string]any)
	protected, _ := members["protected"].(string)
	signature, _ := members["signature"].(string)
	text, decodeErr := base64.RawURLEncoding.Strict().DecodeString(protected)
	header, headerErr := parseObject(text)
	jws, err := jose.ParseDetached(protected+".."+signature, []byte("{}"), algorithms) // the payload is given later
	if signature == "" || errors.Join(decodeErr, headerErr, err) != nil {
		return nil, fmt.Errorf("isn't a JWS with one of the algorithms %v", algorithms)
	}
	for _, name := range []string{"crit", "b64"} { // go-jose would follow b64 (RFC 7797)
		if _, ok := header[name]; ok {
			return nil, fmt.Errorf("has the unsupported header %s", name)
		}
	}
	return jws, nil
}

// verifySignature ignores keys that the header offers (jku, jwk, x5u, x5c), since a forger would put their own there.
// If the signature or a key has no kid, they may belong together.
func verifySignature(jws *jose.JSONWebSignature, payloads [][]byte, keys Keys) (SignedCard, error) {
	header, err := jws.Signatures[0].Protected, errKeyUnknown
	for _, key := range keys {
		isUsable := canVerify(key, jose.SignatureAlgorithm(header.Algorithm))
		isUnnamed := header.KeyID == "" || key.KeyID == ""
		if isUnnamed && !isUsable || !isUnnamed && key.KeyID != header.KeyID {
			continue
		}
		for _, payload := range payloads {
			if isUsable && jws.DetachedVerify(payload, key.Key) == nil {
				by := v1alpha1.CardSignature{Algorithm: header.Algorithm, KeyID: key.KeyID, Thumbprint: hashKey(key)}
				return SignedCard{payload, by}, nil
			}
		}
		err = errors.New("doesn't match the card")
	}
	return SignedCard{}, err
}

// listPayloads returns the forms in which a card may have been signed: as it is, as A2A 1.0 says in section 8.4.1, and
// as SDKs based on Protocol Buffers do it. Trying all is safe, since only the form that verifies is used afterwards.
func listPayloads(card map[string]any) ([][]byte, error) {
	descriptor := (&a2apb.AgentCard{}).ProtoReflect().Descriptor()
	bySpec, bySDK := runtime.DeepCopyJSON(card), runtime.DeepCopyJSON(card)
	removeFields(bySpec, descriptor, func(f protoreflect.FieldDescriptor, value any) bool {
		return f != nil && (value == nil || isDefault(value) && !f.HasPresence() && !isRequired(f))
	})
	removeFields(bySDK, descriptor, func(f protoreflect.FieldDescriptor, value any) bool {
		return f == nil || isDefault(value) && !f.HasPresence()
	})
	var payloads [][]byte
	for _, form := range []any{card, bySpec, removeEmpty(bySDK)} {
		text, _ := json.Marshal(form) // it came from JSON
		canonical := jsontext.Value(text)
		if err := canonical.Canonicalize(); err != nil {
			return nil, err
		}
		payloads = append(payloads, canonical)
	}
	return slices.CompactFunc(payloads, bytes.Equal), nil
}

// removeFields removes members from the JSON of a message and of those in it. The field of an unknown member is nil.
func removeFields(message any, d protoreflect.MessageDescriptor, removes func(protoreflect.FieldDescriptor, any) bool) {
	members, _ := message.(map[string]any)
	if d == nil || d.ParentFile().Package() == "google.protobuf" { // a Struct has data, not fields
		return
	}
	for name, value := range members {
		list, _ := value.([]any)
		object, _ := value.(map[string]any)
		switch f := d.Fields().ByJSONName(name); {
		case removes(f, value):
			delete(members, name)
		case f == nil:
		case f.IsMap():
			for _, element := range slices.AppendSeq(list, maps.Values(object)) {
				removeFields(element, f.MapValue().Message(), removes)
			}
		default:
			for _, element := range append(list, object) {
				removeFields(element, f.Message(), removes)
			}
		}
	}
}

func isRequired(f protoreflect.FieldDescriptor) bool {
	behaviors, _ := proto.GetExtension(f.Options(), annotations.E_FieldBehavior).([]annotations.FieldBehavior)
	return slices.Contains(behaviors, annotations.FieldBehavior_REQUIRED)
}

func isDefault(value any) bool { return isEmpty(value) || value == false || value == 0.0 }

func isEmpty(value any) bool {
	list, isList := value.([]any)
	object, isObject := value.(map[string]any)
	return value == nil || value == "" || isList && len(list) == 0 || isObject && len(object) == 0
}

// removeEmpty removes null, "", [] and {} at any depth, also from lists.
func removeEmpty(value any) any {
	switch v := value.(type) {
	case []any:
		for i := range v {
			v[i] = removeEmpty(v[i])
		}
		return slices.DeleteFunc(v, isEmpty)
	case map[string]any:
		for name := range v {
			if v[name] = removeEmpty(v[name]); isEmpty(v[name]) {
				delete(v, name)
			}
		}
	}
	return value
}
