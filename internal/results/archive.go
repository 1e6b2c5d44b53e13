// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"archive/zip"
	"bytes"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

const (
	// archiveName is the name of the zip archive that holds the parts whose entries don't fit in the status.
	archiveName = "more.zip"
	// zipVersion is version 2.0 of the zip format, which is universally supported.
	zipVersion = 20
	// fileOverhead is the size of a file's local and central directory headers, excluding its name and comment.
	fileOverhead = 30 + 46
	// archiveOverhead covers the archive's trailer, and a longer key in case the agent has used archiveName itself.
	archiveOverhead = 128
)

// archiveRest returns all[:listed], followed by a zip archive of the remaining parts. It also returns the number of
// parts that were dropped because the archive would have become too large to store. Links are archived as .url files.
func archiveRest(all []Part, listed int, space Space) (parts []Part, unlisted int) {
	parts = slices.Clone(all[:listed])
	freeBytes := archiveCapacity(parts, space) - archiveOverhead

	var buffer bytes.Buffer
	archive := zip.NewWriter(&buffer)
	names := namer{}

	for i, part := range all {
		// Listed parts are named too, so that archived files don't reuse their names.
		name, title := names.name(part)
		content := part.Content
		if part.URL != "" {
			name, _ = names.name(Part{Title: name + ".url"})
			content = []byte(part.URL)
		}
		if i < listed {
			continue
		}

		comment := strings.TrimSpace(part.MediaType + "\n" + title)
		size := len(content) + 2*len(name) + len(comment) + fileOverhead // The name appears in both headers.
		if size > freeBytes {
			unlisted++
			continue
		}

		addFile(archive, name, comment, content)
		freeBytes -= size
	}
	_ = archive.Close()

	archived := len(all) - listed - unlisted
	if archived > 0 {
		parts = append(parts, Part{
			ArtifactPart: wire.ArtifactPart{MediaType: "application/zip", Content: buffer.Bytes()},
			Title:        archiveName,
		})
	}
	return parts, unlisted
}

// archiveCapacity returns the number of bytes available for the archive once the listed parts are stored.
func archiveCapacity(listed []Part, space Space) int {
	if space.BucketPrefix != "" {
		return maxObject
	}

	_, filled := assignContent(listed, space)
	return filled.capacity(archiveName)
}

// addFile adds a file without compression, so that its size is predictable and every Go version writes the same bytes.
func addFile(archive *zip.Writer, name, comment string, content []byte) {
	// These calls can't fail, because the archive is in memory and the name and comment are short.
	file, _ := archive.CreateRaw(&zip.FileHeader{
		Name:               name,
		Comment:            comment,
		CreatorVersion:     zipVersion,
		ReaderVersion:      zipVersion,
		CRC32:              crc32.ChecksumIEEE(content),
		CompressedSize64:   uint64(len(content)),
		UncompressedSize64: uint64(len(content)),
	})
	_, _ = file.Write(content)
}
