// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	// maxInline is the longest text that an entry holds if there are ConfigMaps, in bytes.
	maxInline = 2 << 10
	// maxStored is how much one ConfigMap holds, in bytes. The API server allows 1 MiB.
	maxStored = 900 << 10
	// maxNamedKeys is how many contents have their names as keys. The others have numbers, which take less space.
	maxNamedKeys = 100
	// archiveName is the name of the zip file with the parts that the status has no room for.
	archiveName = "more.zip"
	// zipVersion is 2.0, which every program can read.
	zipVersion = 20
	// fileOverhead is how many bytes the two headers of a file take in a zip file, without its name and comment.
	fileOverhead = 30 + 46
	// archiveOverhead is enough for the end of a zip file, and for a longer key if the agent has taken archiveName.
	archiveOverhead = 128
)

// Space is where results may be kept.
type Space struct {
	// Status is how many bytes of JSON the entries may take in the status, and Entries how many there may be.
	Status, Entries int
	// ConfigMaps are the names of the ConfigMaps that may be written, in the order of their use.
	ConfigMaps []string
	// OmitContent says that only names, sizes and digests are wanted.
	OmitContent bool
	// BucketPrefix begins the location of each content that goes to the bucket; empty without a bucket.
	BucketPrefix string
	// IsConfidential says that all contents go to the bucket, except a question.
	IsConfidential bool
}

// needsBucket reports whether the cluster must not have a part. People need a question in order to reply.
func (s Space) needsBucket(p Part) bool { return s.IsConfidential && !p.isQuestion }

// Pack finds a place for each part, and returns the status, the ConfigMaps, and the part of each entry:
//
//  1. Each part gets an entry, with its content if that is a small text. The parts that the status has no room for
//     become one zip file, but never the main result.
//  2. Contents that fit into one ConfigMap are stored first, and then those that have to be split.
//  3. What has no place goes to the bucket. Without a bucket it is truncated, and the status keeps as much of its text
//     as there is room for.
//
// It is deterministic, so that a manager that takes over after a crash writes the same ConfigMaps.
func Pack(all []Part, space Space) (v1alpha1.Results, []*corev1.ConfigMap, []Part) {
	parts, unlisted := all, 0
	entries, maps := storeContents(parts, space)
	fitting, left := countInStatus(entries, space)
	if main := slices.IndexFunc(all, func(p Part) bool { return p.IsMain }); main > 0 && fitting < len(entries) {
		return Pack(slices.Concat(all[main:main+1], all[:main], all[main+1:]), space)
	}
	for listed := len(all); fitting < len(entries); fitting, left = countInStatus(entries, space) {
		if listed == 0 { // not even the entry of the zip file fits
			parts, unlisted = nil, len(all)
		} else {
			listed = min(listed-1, fitting)
			parts, unlisted = archiveRest(all, listed, space)
		}
		entries, maps = storeContents(parts, space)
	}
	if !space.OmitContent {
		fillStatus(entries, parts, left)
	}
	out := v1alpha1.Results{Artifacts: entries}
	if truncated := countTruncated(entries); truncated > 0 || unlisted > 0 {
		out.OmittedArtifacts = &v1alpha1.OmittedArtifacts{Truncated: truncated, Unlisted: int64(unlisted)}
	}
	var used []*corev1.ConfigMap
	for _, m := range maps {
		if m.size > 0 {
			used = append(used, &m.ConfigMap)
		}
	}
	return out, used, parts
}

// archiveRest returns the first parts, and a zip file with the others. It also returns how many parts are left out,
// because the ConfigMaps have no room for them. A link becomes a file whose name ends in .url.
//
// The files aren't compressed, so the size is known in advance, and every version of Go writes the same bytes.
func archiveRest(all []Part, listed int, space Space) (parts []Part, unlisted int) {
	parts = slices.Clone(all[:listed])
	_, maps := storeContents(parts, space)
	var out bytes.Buffer
	archive, names, room := zip.NewWriter(&out), namer{}, maps.room(archiveName)-archiveOverhead
	if space.BucketPrefix != "" {
		room = maxObject - archiveOverhead
	}
	for i, part := range all {
		name, title := names.name(part)
		content, comment := part.Content, strings.TrimSpace(part.MediaType+"\n"+title)
		if part.URL != "" {
			name, _ = names.name(Part{Title: name + ".url"})
			content = []byte(part.URL)
		}
		switch size := len(content) + 2*len(name) + len(comment) + fileOverhead; {
		case i < listed:
		case size > room:
			unlisted++
		default:
			room -= size
			// A buffer accepts everything, and the name and the comment are short.
			file, _ := archive.CreateRaw(&zip.FileHeader{
				Name: name, Comment: comment, CreatorVersion: zipVersion, ReaderVersion: zipVersion,
				CRC32:            crc32.ChecksumIEEE(content),
				CompressedSize64: uint64(len(content)), UncompressedSize64: uint64(len(content)),
			})
			_, _ = file.Write(content)
		}
	}
	_ = archive.Close()
	if listed+unlisted == len(all) {
		return parts, unlisted
	}
	file := wire.ArtifactPart{MediaType: "application/zip", Content: out.Bytes()}
	return append(parts, Part{ArtifactPart: file, Title: archiveName}), unlisted
}

// storeContents makes the entries and puts each content into ConfigMaps once.
// Contents that need no splitting go first, so that a large one doesn't displace many small ones.
func storeContents(parts []Part, space Space) ([]v1alpha1.ArtifactStatus, configMaps) {
	entries, maps := describeParts(parts, space), make(configMaps, len(space.ConfigMaps))
	for i, name := range space.ConfigMaps {
		maps[i] = &configMap{ConfigMap: corev1.ConfigMap{Data: map[string]string{}, BinaryData: map[string][]byte{}}}
		maps[i].Name = name
	}
	stored := map[string]*v1alpha1.ArtifactStatus{} // by digest
	for _, canSplit := range []bool{false, true} {
		for i, part := range parts {
			e, key := &entries[i], entries[i].Name
			if i >= maxNamedKeys {
				key = fmt.Sprintf(".%d", i) // no name begins with a dot
			}
			at := slices.IndexFunc(maps, func(m *configMap) bool { return len(part.Content) <= m.room(key) })
			switch same := stored[e.Digest]; {
			case e.Size == int64(len(e.Text)), e.Location != "": // a link, a small text, or a content in the bucket
			case same != nil:
				e.ConfigMapRef, e.Chunks = same.ConfigMapRef, same.Chunks
			case len(part.Content) > maps.room(key):
				placeOutside(e, space)
			case at >= 0:
				e.ConfigMapRef, stored[e.Digest] = new(maps[at].put(key, part.Content, isPlain(part))), e
			case canSplit:
				e.Chunks, stored[e.Digest] = maps.spread(key, part.Content, isPlain(part)), e
			}
		}
	}
	return entries, maps
}

// placeOutside marks an entry for whose content the ConfigMaps have no room.
func placeOutside(e *v1alpha1.ArtifactStatus, space Space) {
	if e.Truncated = space.BucketPrefix == ""; !e.Truncated {
		e.Location = locate(space.BucketPrefix, e.Digest)
	}
}

// Describe returns an entry without content for each part, with the name that Pack would give it.
func Describe(parts []Part) []v1alpha1.ArtifactStatus {
	return describeParts(parts, Space{OmitContent: true})
}

// describeParts returns an entry for each part, with the small texts and the locations of confidential contents.
func describeParts(parts []Part, space Space) []v1alpha1.ArtifactStatus {
	var entries []v1alpha1.ArtifactStatus
	names := namer{}
	for _, part := range parts {
		e := v1alpha1.ArtifactStatus{ArtifactID: part.ArtifactID, MediaType: part.MediaType, URL: part.URL}
		e.Name, e.Title = names.name(part)
		if part.URL == "" {
			e.Size, e.Digest = int64(len(part.Content)), digest(part.Content)
		}
		if space.needsBucket(part) && e.Size > 0 {
			e.Location = locate(space.BucketPrefix, e.Digest)
		} else if len(part.Content) <= maxInline && isPlain(part) && !space.OmitContent {
			e.Text = string(part.Content)
		}
		entries = append(entries, e)
	}
	return entries
}

// configMap is a ConfigMap that is being filled.
type configMap struct {
	corev1.ConfigMap
	// size is how many bytes it takes in etcd.
	size int
}

// room returns how many bytes a new key may hold. The key itself is in the data and in the managed fields.
func (m *configMap) room(key string) int { return maxStored - m.size - 2*len(key) - 20 }

func (m *configMap) put(key string, content []byte, isText bool) v1alpha1.KeyReference {
	if isText {
		m.Data[key] = string(content)
	} else {
		m.BinaryData[key] = content
	}
	m.size = maxStored - m.room(key) + len(content)
	return v1alpha1.KeyReference{Name: m.Name, Key: key}
}

type configMaps []*configMap

// room returns how long a content may be that is spread over the ConfigMaps.
func (maps configMaps) room(key string) (sum int) {
	for _, m := range maps {
		sum += max(0, m.room(key))
	}
	return sum
}

// spread splits a content over the remaining room. It splits a text between characters, and may exceed maxStored by a
// few bytes to make up for that.
func (maps configMaps) spread(key string, rest []byte, isText bool) []v1alpha1.ArtifactChunk {
	var chunks []v1alpha1.ArtifactChunk
	for _, m := range maps {
		n := min(len(rest), m.room(key)+utf8.UTFMax)
		for isText && n > 0 && n < len(rest) && !utf8.RuneStart(rest[n]) {
			n--
		}
		if n > 0 {
			ref := m.put(key, rest[:n], isText)
			chunks = append(chunks, v1alpha1.ArtifactChunk{ConfigMapRef: ref, Size: int64(n), Digest: digest(rest[:n])})
			rest = rest[n:]
		}
	}
	return chunks
}

// countInStatus returns how many entries fit into the status, and how many bytes are left.
func countInStatus(entries []v1alpha1.ArtifactStatus, space Space) (count, left int) {
	limit := space.Status
	for i, e := range entries {
		size := encodedLen(e) + len(",")
		if size > limit || i >= space.Entries {
			return i, limit
		}
		limit -= size
	}
	return len(entries), limit
}

// fillStatus puts truncated texts into the rest of the status: first complete ones, then the beginning of others.
func fillStatus(entries []v1alpha1.ArtifactStatus, parts []Part, left int) {
	for _, canCut := range []bool{false, true} {
		for i := range entries {
			e := &entries[i]
			if !e.Truncated || !isPlain(parts[i]) {
				continue
			}
			if text := truncateText(parts[i].Content, left-len(`,"text":""`)); canCut || len(text) == int(e.Size) {
				e.Text, e.Truncated = text, canCut
				left -= encodedLen(text) + len(`,"text":`)
			}
		}
	}
}

func countTruncated(entries []v1alpha1.ArtifactStatus) (count int32) {
	for _, e := range entries {
		if e.Truncated {
			count++
		}
	}
	return count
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
		text = textutil.Truncate(text, min(len(text)*limit/size, len(text)-1))
	}
	return text
}
