// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// packed is what Pack returns.
type packed struct {
	v1alpha1.Results
	ConfigMaps []*corev1.ConfigMap
}

func pack(parts []Part, space Space) (p packed) {
	p.Results, p.ConfigMaps, _ = Pack(parts, space)
	return p
}

// packedMaps reads the ConfigMaps that Pack returned.
type packedMaps struct {
	client.Reader
	maps []*corev1.ConfigMap
}

func (p packedMaps) Get(_ context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	for _, cm := range p.maps {
		if cm.Name == key.Name {
			cm.DeepCopyInto(into.(*corev1.ConfigMap))
			return nil
		}
	}
	return apierrors.NewNotFound(schema.GroupResource{Resource: "configmaps"}, key.Name)
}

// randomBytes returns content that nothing else has.
func randomBytes(seed uint64, n int) []byte {
	source := rand.New(rand.NewPCG(seed, 0))
	out := make([]byte, n)
	for i := range out {
		out[i] = byte(source.Uint32())
	}
	return out
}

func repeat(n int, part func(i int) wire.ArtifactPart) []Part {
	var out []Part
	for i := range n {
		out = append(out, Part{ArtifactPart: part(i), ArtifactID: fmt.Sprint("artifact-", i), Title: "result"})
	}
	return out
}

func TestPack(t *testing.T) {
	all := configMapNames("month-end-close", "artifacts")[:maxConfigMaps]
	lines := func(n int) func(int) wire.ArtifactPart {
		return func(i int) wire.ArtifactPart { return data(fmt.Sprintf(`"%d %s"`, i, strings.Repeat("<é>", n/4))) }
	}
	binary := func(n int) func(int) wire.ArtifactPart {
		return func(i int) wire.ArtifactPart { return wire.ArtifactPart{Content: randomBytes(uint64(i), n)} }
	}
	// files have a name each. A response with so many tiny ones has 1 MiB.
	files := func(n, size int, name string) []Part {
		parts := repeat(n, func(i int) wire.ArtifactPart {
			return wire.ArtifactPart{Filename: fmt.Sprintf(name, i), MediaType: "image/png", Content: randomBytes(uint64(i), size)}
		})
		for i := range parts {
			parts[i].ArtifactID, parts[i].Title = "scans", parts[i].Filename
		}
		return parts
	}
	images := func(n int, name string) []Part {
		parts := repeat(n, binary(100))
		for i := range parts {
			parts[i].ArtifactID, parts[i].MediaType = uuid.NewSHA1(uuid.Nil, []byte{byte(i >> 8), byte(i)}).String(), "image/png"
			parts[i].Title = fmt.Sprintf(name, i)
		}
		return parts
	}
	for _, c := range []struct {
		name  string
		parts []Part
		names []string
		// complete, truncated and unlisted are how many parts are so, in the status or in the zip file.
		// maps is how many ConfigMaps are needed.
		complete, truncated, unlisted, maps int
	}{
		{"nothing", nil, all, 0, 0, 0, 0},
		{"a small text", repeat(1, lines(1000)), all, 1, 0, 0, 0},
		{"a text of 3 KiB", repeat(1, lines(3<<10)), all, 1, 0, 0, 1},
		{"1,000 small texts", repeat(1000, lines(100)), all, 1000, 0, 0, 1},
		{"1,000 texts, 1 MiB together", repeat(1000, lines(1<<10)), all, 1000, 0, 0, 2},
		{"1,000 small files", repeat(1000, binary(1<<10)), all, 1000, 0, 0, 2},
		{"10,000 short texts", repeat(10_000, lines(40)), all, 10_000, 0, 0, 2},
		{"10,000 texts, 1 MiB together", repeat(10_000, func(i int) wire.ArtifactPart {
			return data(fmt.Sprintf(`"%0102d"`, i))
		}), all, 10_000, 0, 0, 3},
		{"10,000 images, 1 MB together", images(10_000, "scan-%05d.png"), all, 10_000, 0, 0, 3},
		{"5,000 images with long names", images(5000, strings.Repeat("x", 190)+"%05d.png"), all, 5000, 0, 0, 4},
		{"30,000 files, 1 MiB in the response", files(30_000, 3, "%d"), all, 30_000, 0, 0, 4},
		{"10,000 files with long names, 1 MiB in the response", files(10_000, 9, strings.Repeat("x", 60)+"%d"), all, 10_000, 0, 0, 3},
		{"50,000 tiny files, whose headers fill the ConfigMaps", repeat(50_000, binary(3)), all, 36_405, 0, 13_595, 4},
		{"2 MiB in 2 of 10,002 files", append(files(10_000, 3, "%d"), repeat(2, binary(1<<20))...), all, 10_002, 0, 0, 4},
		{"3,000 files and one ConfigMap", files(3000, 1000, "%d"), all[:1], 875, 0, 2125, 1},
		{"one file with a long name 5,000 times", append(repeat(1, func(int) wire.ArtifactPart {
			return wire.ArtifactPart{Filename: strings.Repeat("x", 190), Content: []byte("same")}
		}), repeat(4999, func(int) wire.ArtifactPart { return wire.ArtifactPart{Content: []byte("same")} })...), all, 5000, 0, 0, 1},
		{"1 MiB of text", repeat(1, lines(1<<20)), all, 1, 0, 0, 2},
		{"3 MiB of files", repeat(3, binary(1<<20)), all, 3, 0, 0, 4},
		{"a small file after a large one", append(repeat(1, binary(3<<20)), repeat(1, binary(3<<10))...), all, 2, 0, 0, 4},
		{"4 MiB in one file", append(repeat(1, binary(4<<20)), repeat(1, binary(3<<10))...), all, 1, 1, 0, 1},
		{"the same 3 MiB ten times", repeat(10, func(int) wire.ArtifactPart { return binary(3 << 20)(0) }), all, 10, 0, 0, 4},
		{"a text of 100 KiB without ConfigMaps", repeat(1, func(int) wire.ArtifactPart {
			return text(strings.Repeat("x", 100<<10))
		}), nil, 1, 0, 0, 0},
		{"1 MiB of text without ConfigMaps", repeat(1, lines(1<<20)), nil, 0, 1, 0, 0},
		{"a file without ConfigMaps", repeat(1, binary(10)), nil, 0, 1, 0, 0},
		{"1,000 texts without ConfigMaps", repeat(1000, func(int) wire.ArtifactPart {
			return text(strings.Repeat("x", 828))
		}), nil, 129, 0, 871, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			packed := pack(c.parts, Space{Status: maxStatus, Entries: maxEntries, ConfigMaps: c.names})
			checkPacked(t, packed)
			entries, files := splitArchive(t, packed)
			reader := NewReader(packedMaps{maps: packed.ConfigMaps}, nil, "")
			complete, truncated := len(files), 0
			for i, e := range entries {
				content := c.parts[i].Content
				if e.Truncated {
					truncated++
					if !strings.HasPrefix(string(content), e.Text) || e.Size != int64(len(content)) || e.Digest != digest(content) {
						t.Errorf("%s: the text isn't the beginning of the content, or size and digest aren't the content's", e.Name)
					}
					continue
				}
				if got, err := reader.Read(t.Context(), e); err != nil || !bytes.Equal(got, content) {
					t.Fatalf("%s: got %d bytes, want %d: %v", e.Name, len(got), len(content), err)
				}
				complete++
			}
			for i, file := range files {
				if got := readFile(t, file); got != string(c.parts[len(entries)+i].Content) {
					t.Fatalf("%s in the zip file isn't part %d", file.Name, len(entries)+i)
				}
			}
			if complete+truncated+c.unlisted != len(c.parts) {
				t.Errorf("%d of %d parts are neither kept nor marked", len(c.parts)-complete-truncated-c.unlisted, len(c.parts))
			}
			omitted := v1alpha1.OmittedArtifacts{}
			if packed.OmittedArtifacts != nil {
				omitted = *packed.OmittedArtifacts
			}
			if complete != c.complete || truncated != c.truncated || int(omitted.Truncated) != truncated ||
				int(omitted.Unlisted) != c.unlisted || len(packed.ConfigMaps) != c.maps {
				t.Errorf("%d complete, %d truncated, omitted %+v, %d ConfigMaps", complete, truncated, omitted, len(packed.ConfigMaps))
			}
		})
	}
}

// splitArchive returns the entries of the parts, and the files of the zip file that follows them.
func splitArchive(t *testing.T, p packed) ([]v1alpha1.ArtifactStatus, []*zip.File) {
	t.Helper()
	entries := List(p.Results)
	last := len(entries) - 1
	if last < 0 || entries[last].MediaType != "application/zip" {
		return entries, nil
	}
	content, err := NewReader(packedMaps{maps: p.ConfigMaps}, nil, "").Read(t.Context(), entries[last])
	if err != nil {
		t.Fatal(err)
	}
	archive, err := zip.NewReader(bytes.NewReader(content), int64(len(content)))
	if err != nil {
		t.Fatal(err)
	}
	return entries[:last], archive.File
}

// readFile returns the content of a file in a zip file. It fails if the checksum is wrong.
func readFile(t *testing.T, file *zip.File) string {
	t.Helper()
	reader, err := file.Open()
	if err != nil {
		t.Fatal(err)
	}
	content, err := io.ReadAll(reader)
	if err := errors.Join(err, reader.Close()); err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestPack_archivesTheRest(t *testing.T) {
	named := func(title string, part wire.ArtifactPart) Part {
		return Part{ArtifactPart: part, ArtifactID: "a", Title: title}
	}
	first, second, long := named("a", text("one")), named("b", text("two")), "https://example.com/"+strings.Repeat("x", 2000)
	for _, c := range []struct {
		name            string
		parts           []Part
		status, entries int
		// listed are the names in the status, and archived the name, comment and content of each file in the zip file.
		listed, archived []string
	}{
		{"as many parts as entries need no zip file", []Part{first, second}, maxStatus, 2, []string{"a.txt", "b.txt"}, nil},
		{"the zip file counts as an entry", []Part{first, second, named("c", data("{}"))}, maxStatus, 2,
			[]string{"a.txt", "more.zip"}, []string{"b.txt text/plain two", "c.json application/json {}"}},
		{"a link that exceeds the bytes becomes a file", []Part{first, named("minutes", link(long)), second}, 1000, maxEntries,
			[]string{"a.txt", "more.zip"}, []string{"minutes.pdf.url application/pdf " + long, "b.txt text/plain two"}},
		{"names are safe and differ from the listed names",
			[]Part{first, named("../A", text("up")), named(`C:\nul`, text(""))}, maxStatus, 2,
			[]string{"a.txt", "more.zip"}, []string{"A-2.txt text/plain\n../A up", "artifact-nul.txt text/plain\nC:\\nul "}},
		{"a part keeps the name more.zip", []Part{named("more.zip", text("mine")), first, second}, maxStatus, 2,
			[]string{"more.zip", "more-2.zip"}, []string{"a.txt text/plain one", "b.txt text/plain two"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := pack(c.parts, Space{Status: c.status, Entries: c.entries, ConfigMaps: []string{"results"}})
			_, files := splitArchive(t, p)
			var archived []string
			for _, file := range files {
				archived = append(archived, file.Name+" "+file.Comment+" "+readFile(t, file))
			}
			listed := listNames(p.Results)
			if !slices.Equal(listed, c.listed) || !slices.Equal(archived, c.archived) || p.OmittedArtifacts != nil {
				t.Errorf("listed %q, archived %q, omitted %+v", listed, archived, p.OmittedArtifacts)
			}
		})
	}
}

func TestPack_countsWhatHasNoEntry(t *testing.T) {
	parts := repeat(3, func(i int) wire.ArtifactPart { return data(fmt.Sprint(i)) })
	for _, c := range []struct {
		name   string
		space  Space
		listed int
	}{
		{"without ConfigMaps no entry gives way to a zip file", Space{Status: maxStatus, Entries: 2}, 2},
		{"the status has no room for the zip file's entry", Space{Status: 10, Entries: maxEntries, ConfigMaps: []string{"results"}}, 0},
		{"earlier responses have taken all entries", Space{Status: maxStatus, ConfigMaps: []string{"results"}}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := pack(parts, c.space)
			if len(p.Artifacts) != c.listed || int(p.OmittedArtifacts.Unlisted) != len(parts)-c.listed || p.ConfigMaps != nil {
				t.Errorf("listed %q, omitted %+v, %d ConfigMaps", listNames(p.Results), p.OmittedArtifacts, len(p.ConfigMaps))
			}
		})
	}
}

// A manager that takes over after a crash finds its own ConfigMaps again.
func TestPack_isDeterministic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parts := repeat(2000, func(i int) wire.ArtifactPart { return wire.ArtifactPart{Content: randomBytes(uint64(i), 500)} })
		space := Space{Status: maxStatus, Entries: maxEntries, ConfigMaps: []string{"a", "b"}}
		first := pack(parts, space)
		time.Sleep(time.Hour) // a zip file can record the time
		if !reflect.DeepEqual(first, pack(parts, space)) {
			t.Error("the same parts are packed differently an hour later")
		}
	})
}

// checkPacked checks that the API server takes what was packed.
func checkPacked(t *testing.T, p packed) {
	t.Helper()
	if size := encodedLen(p.Artifacts); size > maxStatus+2 || len(p.Artifacts) > maxEntries {
		t.Errorf("%d entries take %d bytes of the status", len(p.Artifacts), size)
	}
	for _, cm := range p.ConfigMaps {
		size := 0
		for key, text := range cm.Data {
			size += len(key) + len(text)
		}
		for key, content := range cm.BinaryData {
			size += len(key) + len(content)
		}
		if size > 1<<20 {
			t.Errorf("ConfigMap %s has %d bytes", cm.Name, size)
		}
	}
}

// A text that is split stays readable: no piece begins or ends within a character.
func TestPack_splitsBetweenCharacters(t *testing.T) {
	available := Space{Status: maxStatus, Entries: maxEntries, ConfigMaps: []string{"a", "b"}}
	p := pack(repeat(1, func(int) wire.ArtifactPart { return text("x" + strings.Repeat("€", 1<<19)) }), available)
	for _, cm := range p.ConfigMaps {
		for key, piece := range cm.Data {
			if strings.ToValidUTF8(piece, "") != piece {
				t.Errorf("ConfigMap %s: key %s is cut within a character", cm.Name, key)
			}
		}
	}
	if len(p.Artifacts[0].Chunks) != 2 {
		t.Errorf("%d chunks, want 2", len(p.Artifacts[0].Chunks))
	}
}

// The cluster must hold no content that spec.output.store keeps out.
func TestPack_omitsContent(t *testing.T) {
	available := Space{Status: maxStatus, Entries: maxEntries, OmitContent: true}
	p := pack(repeat(3, func(int) wire.ArtifactPart { return text("secret") }), available)
	for _, e := range p.Artifacts {
		if e.Text != "" || !e.Truncated || e.Size != 6 {
			t.Errorf("got %+v", e)
		}
	}
}

func TestConfigMapNames(t *testing.T) {
	names := []string{
		"d",
		strings.Repeat("a", 253),
		strings.Repeat("a", 199) + "." + strings.Repeat("b", 53),
		strings.Repeat("a", 199) + "-" + strings.Repeat("b", 53),
	}
	for _, name := range names {
		for _, got := range configMapNames(name, "question-2147483647") {
			if problems := validation.IsDNS1123Subdomain(got); problems != nil {
				t.Errorf("%s: %q", got, problems)
			}
		}
	}
}
