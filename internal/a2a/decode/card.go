// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// A card is untrusted input, so everything that is copied from it is bounded.
const (
	// maxDescription limits a skill's description, in bytes.
	maxDescription = 1024
	// maxListItems limits the interfaces and required extensions in the status, and each list in a skill.
	maxListItems = 16
	// maxSkills limits the number of skills in the status.
	maxSkills = 64
	// maxSkillsBytes limits the total JSON size of those skills.
	maxSkillsBytes = 64 << 10
	// maxInterfaces limits how many interfaces are considered for selection.
	maxInterfaces = 64
)

// defaultRetention applies if the deduplication extension has no retention parameter.
const defaultRetention = 72 * time.Hour

// Card is the subset of an agent card (A2A 1.0, section 4.4.1) that the operator uses.
type Card struct {
	// Status is the user-visible summary. Its strings are truncated and free of control characters.
	Status v1alpha1.CardStatus
	// Interfaces are the advertised interfaces, not yet validated. agentclient.SelectInterface picks a usable one.
	Interfaces []v1alpha1.AgentInterface
	// Retention is how long the agent remembers a messageId, or zero if the card doesn't advertise deduplication.
	Retention time.Duration
}

// AgentCard decodes a card of any A2A version. Members that the operator doesn't use are not validated.
func AgentCard(document []byte) (*Card, error) {
	value, err := ParseJSON(string(document))
	if err != nil {
		return nil, err
	}

	root := rawjson.AsObject(value)
	capabilities := root.Object("capabilities")
	interfaces := decodeInterfaces(root)

	card := &Card{
		Status: v1alpha1.CardStatus{
			Name:              decodeName(root.Get("name")),
			Version:           decodeName(root.Get("version")),
			Skills:            decodeSkills(root),
			Streaming:         capabilities.Get("streaming").Bool(),
			PushNotifications: capabilities.Get("pushNotifications").Bool(),
		},
		Interfaces: interfaces,
	}

	for _, iface := range interfaces[:min(len(interfaces), maxListItems)] {
		card.Status.Interfaces = append(card.Status.Interfaces, v1alpha1.CardInterface{
			URL:             cleanName(iface.URL),
			ProtocolBinding: cleanName(iface.ProtocolBinding),
			ProtocolVersion: cleanName(iface.ProtocolVersion),
		})
	}

	capabilities.ForEach("extensions", func(extension gjson.Result) bool {
		card.addExtension(rawjson.AsObject(extension))
		return len(card.Status.RequiredExtensions) < maxListItems
	})

	return card, nil
}

// addExtension adds an extension to the card if the operator knows it or the agent requires it.
func (c *Card) addExtension(extension rawjson.Object) {
	uri := textutil.CleanLine(extension.Text("uri"))

	switch {
	case uri == v1alpha1.DeduplicationExtensionURI:
		params := extension.Object("params")
		c.Retention = decodeRetention(params)
		c.Status.StoreID = decodeName(params.Get("storeId"))
	case uri == v1alpha1.ReportedWorkExtensionURI:
		c.Status.ReportsAllWork = true
	case slices.Contains(frameworks.Vocabulary.Extensions, uri):
		if !slices.Contains(c.Status.Internal.ActiveExtensions, uri) {
			c.Status.Internal.ActiveExtensions = append(c.Status.Internal.ActiveExtensions, uri)
		}
	case slices.Contains(frameworks.Vocabulary.SingleTextExtensions, uri):
		c.Status.Internal.SingleTextPart = true
	default:
		if uri != "" && extension.Get("required").Bool() {
			c.Status.RequiredExtensions = append(c.Status.RequiredExtensions, uri)
		}
	}
}

// decodeRetention returns the retention that the deduplication extension advertises, or zero if it is invalid.
func decodeRetention(params rawjson.Object) time.Duration {
	value, exists := params["retention"]
	if !exists {
		return defaultRetention
	}

	retention, err := time.ParseDuration(value.String())
	if err != nil {
		return 0
	}
	return max(retention, 0)
}

// decodeInterfaces returns the distinct interfaces of a card. A2A 1.0 lists them in supportedInterfaces. A2A 0.3
// (section 5.5) uses url, preferredTransport and additionalInterfaces. A card may mix both styles, as the Go SDK's
// does in TestSelectInterfaceOfTheSDKsCard.
func decodeInterfaces(card rawjson.Object) []v1alpha1.AgentInterface {
	var interfaces []v1alpha1.AgentInterface
	cardVersion := card.Get("protocolVersion").String()

	add := func(entry rawjson.Object, binding, defaultVersion string) {
		version := cmp.Or(cardVersion, defaultVersion)
		if entry.Has("protocolBinding") {
			// Only A2A 1.0 has this member. If the entry has no version, as in Microsoft Agent Framework 1.26, the Python
			// SDK labels the card as 0.3, although the server doesn't speak it.
			version = wire.CurrentVersion
		}

		iface := v1alpha1.AgentInterface{
			URL:             entry.Text("url"),
			ProtocolBinding: binding,
			ProtocolVersion: cmp.Or(entry.Get("protocolVersion").String(), version),
			Tenant:          entry.Text("tenant"),
		}
		if iface.URL != "" && !slices.Contains(interfaces, iface) && len(interfaces) < maxInterfaces {
			interfaces = append(interfaces, iface)
		}
	}

	addAll := func(member, defaultVersion string) {
		card.ForEach(member, func(element gjson.Result) bool {
			entry := rawjson.AsObject(element)
			add(entry, cmp.Or(entry.Text("protocolBinding"), entry.Text("transport")), defaultVersion)
			return len(interfaces) < maxInterfaces
		})
	}

	addAll("supportedInterfaces", wire.CurrentVersion)

	// Skip the top-level URL if supportedInterfaces lists it, because its default binding (JSONRPC) may be wrong.
	alreadyListed := slices.ContainsFunc(interfaces, func(iface v1alpha1.AgentInterface) bool {
		return iface.URL == card.Text("url")
	})
	if !alreadyListed {
		add(card, card.Text("preferredTransport"), wire.LegacyVersion)
	}

	addAll("additionalInterfaces", wire.LegacyVersion)

	return interfaces
}

// decodeSkills returns as many of the card's skills as fit in the status.
func decodeSkills(card rawjson.Object) []v1alpha1.Skill {
	defaultInputModes := decodeNames(card, "defaultInputModes")
	defaultOutputModes := decodeNames(card, "defaultOutputModes")

	var skills []v1alpha1.Skill
	totalBytes := 0
	card.ForEach("skills", func(element gjson.Result) bool {
		skill := decodeSkill(rawjson.AsObject(element))
		if skill.ID == "" {
			return true
		}

		if skill.InputModes == nil {
			skill.InputModes = defaultInputModes
		}
		if skill.OutputModes == nil {
			skill.OutputModes = defaultOutputModes
		}

		encoded, _ := json.Marshal(skill) // marshaling strings can't fail
		totalBytes += len(encoded)
		if totalBytes > maxSkillsBytes {
			return false
		}

		skills = append(skills, skill)
		return len(skills) < maxSkills
	})

	return skills
}

func decodeSkill(skill rawjson.Object) v1alpha1.Skill {
	name := decodeName(skill.Get("name"))

	return v1alpha1.Skill{
		ID:          cmp.Or(decodeName(skill.Get("id")), name),
		Name:        name,
		Description: textutil.Truncate(textutil.CleanLine(skill.Text("description")), maxDescription),
		Tags:        decodeNames(skill, "tags"),
		Examples:    decodeNames(skill, "examples"),
		InputModes:  decodeNames(skill, "inputModes"),
		OutputModes: decodeNames(skill, "outputModes"),
	}
}

// decodeNames returns up to maxListItems non-empty names from a list member.
func decodeNames(parent rawjson.Object, member string) []string {
	var names []string
	parent.ForEach(member, func(element gjson.Result) bool {
		if name := decodeName(element); name != "" {
			names = append(names, name)
		}
		return len(names) < maxListItems
	})

	return names
}
