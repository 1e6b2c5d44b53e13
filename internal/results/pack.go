// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const (
	// maxInline is the longest text that an entry holds if there are ConfigMaps, in bytes.
	maxInline = 2 << 10
	// maxStored is how much one ConfigMap holds, in bytes. The API server allows 1 MiB.
	maxStored = 900 << 10
	// maxContentMaps is how many ConfigMaps' worth of contents is stored. The list may take more.
	maxContentMaps = 4
	// maxNamedKeys is how many contents have their names as keys. The others have numbers, which take less space.
	maxNamedKeys = 100
	// listKey holds the entries that the status has no room for. No part has this name.
	listKey = ".artifacts.jsonl.gz"
	// maxList limits the uncompressed list, in bytes, and so the memory of its readers.
	maxList = 32 << 20
	// maxBuffered is how many bytes the gzip writer may hold back.
	maxBuffered = 128 << 10
)

// Space is where results may be kept.
type Space struct {
	// Status is how many bytes of JSON the entries may take in the status.
	Status int
	// ConfigMaps are the names of the ConfigMaps that may be written, in the order of their use.
	ConfigMaps []string
	// OmitContent says that only names, sizes and digests are wanted.
	OmitContent bool
}

// Packed says what is kept where.
type Packed struct {
	v1alpha1.Results
	ConfigMaps []*corev1.ConfigMap
}

// Pack finds a place for each part:
//
//  1. The list comes first. What is too long for the status continues in ConfigMaps. Small texts are in the list.
//  2. Contents that fit into one ConfigMap follow, and then those that have to be split.
//  3. What has no place is truncated. The status keeps as much of its text as there is room for.
//
// It is deterministic, so that a manager that takes over after a crash writes the same ConfigMaps.
func Pack(parts []Part, space Space) Packed {
	p := newPacker(parts, space)
	p.store(parts, max(0, len(p.used)-maxContentMaps)*maxStored)
	// The list names the places of the contents, so its length is known only after they are stored.
	inStatus, _ := p.countInStatus()
	list, _ := encodeList(p.entries[inStatus:], len(p.used)*maxStored)
	if needed := len(list) + len(list)/16 + maxBuffered; list != nil && needed > p.room(listKey) {
		p = newPacker(parts, space)
		p.store(parts, needed)
	}
	inStatus, left := p.countInStatus()
	p.fillStatus(parts, inStatus, left)
	list, listed := encodeList(p.entries[inStatus:], p.room(listKey))
	out := v1alpha1.Results{Artifacts: p.entries[:inStatus]}
	for _, chunk := range p.spread(listKey, list, false) {
		out.MoreArtifacts = append(out.MoreArtifacts, chunk.ConfigMapRef)
	}
	truncated, unlisted := countTruncated(p.entries[:inStatus+listed]), int64(len(parts)-inStatus-listed)
	if truncated > 0 || unlisted > 0 {
		out.OmittedArtifacts = &v1alpha1.OmittedArtifacts{Truncated: truncated, Unlisted: unlisted}
	}
	return Packed{Results: out, ConfigMaps: p.maps}
}

func countTruncated(entries []v1alpha1.ArtifactStatus) (count int32) {
	for _, e := range entries {
		if e.Truncated {
			count++
		}
	}
	return count
}

type packer struct {
	space   Space
	entries []v1alpha1.ArtifactStatus
	// keys are those of the contents in the ConfigMaps, by digest.
	keys map[string]string
	maps []*corev1.ConfigMap
	// used is how many bytes of each of the space's ConfigMaps are taken.
	used []int
}

// newPacker makes the entries, with the small texts.
func newPacker(parts []Part, space Space) *packer {
	p := &packer{space: space, keys: map[string]string{}, used: make([]int, len(space.ConfigMaps))}
	names := namer{}
	for i, part := range parts {
		e := v1alpha1.ArtifactStatus{ArtifactID: part.ArtifactID, MediaType: part.MediaType, URL: part.URL}
		e.Name, e.Title = names.name(part)
		if part.URL == "" {
			e.Size, e.Digest = int64(len(part.Content)), digest(part.Content)
		}
		if isPlain(part) && len(part.Content) <= maxInline && !space.OmitContent {
			e.Text = string(part.Content)
		}
		if p.keys[e.Digest] == "" && i < maxNamedKeys {
			p.keys[e.Digest] = e.Name
		} else if p.keys[e.Digest] == "" {
			p.keys[e.Digest] = fmt.Sprintf(".%d", i) // no name begins with a dot
		}
		p.entries = append(p.entries, e)
	}
	return p
}

// store puts each content into ConfigMaps once, and leaves reserved bytes for the list. Contents that need no
// splitting go first, so that a large one doesn't displace many small ones.
func (p *packer) store(parts []Part, reserved int) {
	stored := map[string]*v1alpha1.ArtifactStatus{} // by digest
	for _, canSplit := range []bool{false, true} {
		for i, part := range parts {
			e := &p.entries[i]
			key := p.keys[e.Digest]
			size := len(part.Content) + overhead(key)
			at := slices.IndexFunc(p.used, func(used int) bool { return used+size <= maxStored })
			switch same := stored[e.Digest]; {
			case e.Size == int64(len(e.Text)): // a link or a small text
			case same != nil:
				e.ConfigMapRef, e.Chunks = same.ConfigMapRef, same.Chunks
			case at >= 0 && size <= p.room(listKey)-reserved:
				e.ConfigMapRef, stored[e.Digest] = new(p.put(at, key, part.Content, isPlain(part))), e
			case canSplit && len(part.Content) <= p.room(key)-reserved:
				e.Chunks, stored[e.Digest] = p.spread(key, part.Content, isPlain(part)), e
			case canSplit:
				e.Truncated = true
			}
		}
	}
}

// room returns how long a content may be that is spread over the ConfigMaps.
func (p *packer) room(key string) int {
	room := 0
	for _, used := range p.used {
		room += max(0, maxStored-used-overhead(key))
	}
	return room
}

// overhead is how many bytes a key takes in etcd: in the data, and in the managed fields.
func overhead(key string) int { return 2*len(key) + 20 }

// spread splits a content over the remaining room. It splits a text between characters, and may exceed maxStored by a
// few bytes to make up for that.
func (p *packer) spread(key string, rest []byte, isText bool) []v1alpha1.ArtifactChunk {
	var chunks []v1alpha1.ArtifactChunk
	for at, used := range p.used {
		n := min(len(rest), maxStored-used-overhead(key)+utf8.UTFMax)
		for isText && n > 0 && n < len(rest) && !utf8.RuneStart(rest[n]) {
			n--
		}
		if n > 0 {
			ref := p.put(at, key, rest[:n], isText)
			chunks = append(chunks, v1alpha1.ArtifactChunk{ConfigMapRef: ref, Size: int64(n), Digest: digest(rest[:n])})
			rest = rest[n:]
		}
	}
	return chunks
}

// put adds a key to the ConfigMap of this number.
func (p *packer) put(at int, key string, content []byte, isText bool) v1alpha1.KeyReference {
	name := p.space.ConfigMaps[at]
	i := slices.IndexFunc(p.maps, func(m *corev1.ConfigMap) bool { return m.Name == name })
	if i < 0 {
		i = len(p.maps)
		p.maps = append(p.maps, &corev1.ConfigMap{Data: map[string]string{}, BinaryData: map[string][]byte{}})
		p.maps[i].Name = name
	}
	if isText {
		p.maps[i].Data[key] = string(content)
	} else {
		p.maps[i].BinaryData[key] = content
	}
	p.used[at] += len(content) + overhead(key)
	return v1alpha1.KeyReference{Name: name, Key: key}
}

// countInStatus returns how many entries the status has room for, and how many bytes are left.
func (p *packer) countInStatus() (count, left int) {
	left = p.space.Status
	for i, e := range p.entries {
		size := encodedLen(e) + len(",")
		if size > left {
			return i, left
		}
		left -= size
	}
	return len(p.entries), left
}

// fillStatus puts truncated texts into the rest of the status: first complete ones, then the beginning of others.
func (p *packer) fillStatus(parts []Part, listed, left int) {
	for _, isWhole := range []bool{true, false} {
		for i := range listed {
			e := &p.entries[i]
			if !e.Truncated || e.Text != "" || !isPlain(parts[i]) || p.space.OmitContent {
				continue
			}
			text := truncateText(parts[i].Content, left-len(`,"text":""`))
			if isWhole && len(text) < len(parts[i].Content) {
				continue
			}
			e.Text, e.Truncated = text, !isWhole
			left -= encodedLen(text) + len(`,"text":`)
		}
	}
}

// encodeList returns entries as compressed lines of JSON, and how many of them fit into limit bytes.
func encodeList(entries []v1alpha1.ArtifactStatus, limit int) (list []byte, count int) {
	var out bytes.Buffer
	compressor, left := gzip.NewWriter(&out), maxList
	for _, e := range entries {
		line, _ := json.Marshal(e) // strings and numbers always have a JSON form
		if left -= len(line) + 1; left < 0 || out.Len()+maxBuffered > limit {
			break
		}
		_, _ = compressor.Write(append(line, '\n')) // a buffer takes everything
		count++
	}
	if count == 0 {
		return nil, 0
	}
	_ = compressor.Close()
	return out.Bytes(), count
}

// isPlain reports whether a part is a text that JSON can hold unchanged.
func isPlain(p Part) bool { return p.Text && utf8.Valid(p.Content) }

// encodedLen returns how many bytes of JSON a value takes.
func encodedLen(v any) int {
	text, _ := json.Marshal(v) // strings and structs of them always have a JSON form
	return len(text)
}

// truncateText returns the beginning of a text that takes at most limit bytes of JSON, without the quotes.
func truncateText(content []byte, limit int) string {
	limit = max(limit, 0)
	text := strings.ToValidUTF8(string(content[:min(len(content), limit)]), "")
	for size := encodedLen(text) - 2; size > limit; size = encodedLen(text) - 2 {
		text = strings.ToValidUTF8(text[:min(len(text)*limit/size, len(text)-1)], "")
	}
	return text
}
