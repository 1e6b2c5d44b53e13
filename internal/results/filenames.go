// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// A result has two names. Its stored name is also a ConfigMap key, and so is ASCII. Its file name, which users see, is
// derived from the entry's title whenever it is read. An artifactRef may hold either, so both are a stored format.

const (
	// reservedChars aren't allowed in a file name on Windows.
	reservedChars = `<>:"|?*`
	// joiners are the zero-width non-joiner and joiner, which are part of the spelling in Persian and Indic scripts.
	joiners = "\u200c\u200d"
)

// FileNames returns the name under which each entry is displayed and saved. The entries must come from [List] or
// [Describe]. No name equals another entry's file name or stored name, regardless of case and Unicode normalization.
func FileNames(entries []v1alpha1.ArtifactStatus) []string {
	taken := namer{}
	for _, entry := range entries {
		taken.reserve(entry.Name, "")
	}

	names := make([]string, len(entries))
	for i, entry := range entries {
		names[i] = entry.Name

		stem, ext := splitFileName(entry.Title)
		if invalidKeyChars.MatchString(stem) {
			names[i] = taken.reserve(stem, cmp.Or(ext, wire.ExtensionOf(bareType(entry.MediaType))))
		}
	}

	return names
}

// CleanFileName returns an untrusted name as one visible path element that Linux, macOS and Windows accept.
func CleanFileName(name string) string {
	stem, ext := splitFileName(name)
	return stem + ext
}

// NumberDuplicates returns the file names, with a number in each that repeats an earlier one.
func NumberDuplicates(names []string) []string {
	taken := namer{}
	unique := make([]string, len(names))
	for i, name := range names {
		ext := extensionPattern.FindString(name)
		unique[i] = taken.reserve(strings.TrimSuffix(name, ext), ext)
	}

	return unique
}

// splitFileName returns the stem and the extension of a cleaned name. The extension may be empty.
func splitFileName(name string) (stem, ext string) {
	base := path.Base(strings.ReplaceAll(name, `\`, "/"))
	base = strings.TrimRight(keepVisible(base), ". /")
	ext = extensionPattern.FindString(base)

	// A leading dot would hide the file, and a command would take a leading hyphen for a flag.
	stem = strings.TrimLeft(strings.TrimSuffix(base, ext), ".- ")
	stem = strings.TrimRight(textutil.Truncate(stem, maxName), ". ")
	if windowsDevicePattern.MatchString(stem) {
		stem = defaultName + "-" + stem
	}

	return cmp.Or(stem, defaultName), ext
}

// keepVisible drops characters that could disguise a name, such as U+202E, and replaces reservedChars.
func keepVisible(name string) string {
	var out strings.Builder
	var previous rune

	for _, r := range norm.NFC.String(textutil.CleanLine(name)) {
		joinsLetters := strings.ContainsRune(joiners, r) && previous > unicode.MaxASCII && isVisible(previous)
		switch {
		case strings.ContainsRune(reservedChars, r):
			out.WriteByte('-')
		case isVisible(r), joinsLetters:
			out.WriteRune(r)
		}
		previous = r
	}

	return out.String()
}

func isVisible(r rune) bool {
	return !unicode.In(r, unicode.Cc, unicode.Cf, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
}

// Find returns a job's result by its stored name or by its name in [FileNames], or nil. "" selects the main result.
func Find(status *v1alpha1.DelegationStatus, name string) *v1alpha1.ArtifactStatus {
	if stored := status.FindArtifact(name); stored != nil {
		return stored
	}

	entries := List(status.Results)
	if at := slices.Index(FileNames(entries), name); at >= 0 {
		return status.FindArtifact(entries[at].Name)
	}
	return nil
}
