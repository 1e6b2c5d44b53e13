// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/kube/inherit"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
)

// A file that is too large for the manifest goes into a ConfigMap. The plugin creates the Delegation first, and then
// the ConfigMap with its owner. So a crash in between leaves no orphan, and the operator waits for the missing input.

const (
	// maxFileBytes is the capacity of a ConfigMap.
	maxFileBytes = corev1.MaxSecretSize
	// maxInlineFileBytes is the schema's limit for a text.
	maxInlineFileBytes = compose.MaxTextBytes
	// maxInlineFilesBytes limits all files in a manifest, as JSON. It leaves room for the other parts.
	maxInlineFilesBytes = message.MaxInlineBytes / 2
	// fileKey is the only key of a file's ConfigMap. A filename may have characters that a key can't have.
	fileKey = "content"
	// urlAdvice is the way to send what the cluster can't hold.
	urlAdvice = "upload it to object storage, and use --url with a link that the agent can read"
)

// fileDigestSuffix matches the end of a name from fileConfigMapName.
var fileDigestSuffix = regexp.MustCompile(`-file-[0-9a-f]{24}$`)

// largeFile is a file that needs a ConfigMap.
type largeFile struct {
	content []byte
	// ref is in the message's part. nameFiles sets its name.
	ref *v1alpha1.KeyReference
}

// fileConfigMapName returns DELEGATION-file-DIGEST. Because of the digest, a changed file is a changed spec.message.
// The operator's ConfigMaps never have such a name.
func fileConfigMapName(delegation string, content []byte) string {
	digest := sha256.Sum256(slices.Concat([]byte(delegation+"/"), content)) // shortened names may be equal
	return fmt.Sprintf("%s-file-%x", strings.TrimRight(delegation[:min(len(delegation), 200)], ".-"), digest[:12])
}

// addFile appends a file to the message as a text or binary part, by the operator's rule for ConfigMaps.
func (d *draft) addFile(ctx context.Context, location string) error {
	name, content, err := d.readFile(ctx, location)
	if err != nil {
		return err
	}

	if name != "" {
		name = distinctFileName(location, d.filePaths)
	}

	mediaType := wire.MediaTypeOf(name)
	content = convertText(mediaType, name, content)
	d.warnOfEncoding(mediaType, name, content)
	if len(content) > maxFileBytes {
		return errors.New("it is larger than 1 MiB as UTF-8; " + urlAdvice)
	}

	part := v1alpha1.Part{Filename: name, MediaType: mediaType, Raw: content}
	if wire.IsText(part.MediaType, name, content) {
		part.Text = new(string(content))
		part.Raw = nil
	}
	d.Spec.Message.Parts = compose.AppendPart(d.Spec.Message.Parts, part)

	encoded, _ := json.Marshal(part) // it has only strings and bytes
	if len(content) <= maxInlineFileBytes && d.inlineFilesBytes+len(encoded) <= maxInlineFilesBytes {
		d.inlineFilesBytes += len(encoded)
		return nil
	}

	file := largeFile{content: content, ref: &v1alpha1.KeyReference{Key: fileKey}}
	added := &d.Spec.Message.Parts[len(d.Spec.Message.Parts)-1]
	added.Text = nil
	added.Raw = nil
	added.ValueFrom = &v1alpha1.ValueSource{ConfigMapKeyRef: file.ref}
	d.files = append(d.files, file)
	return nil
}

// readFile returns the name and the content of a file. Standard input has no name.
func (p *plugin) readFile(ctx context.Context, location string) (name string, content []byte, err error) {
	if location == stdinArgument || location == "/dev/stdin" {
		content, err = p.readStdin(ctx)
		return "", content, err
	}

	file, err := os.Open(location)
	if err != nil {
		return "", nil, err
	}
	defer func() { _ = file.Close() }()

	content, err = readLimited(file, "the file")
	return filepath.Base(location), content, err
}

// readLimited reads content that must fit into a ConfigMap. subject names the reader in errors.
func readLimited(reader io.Reader, subject string) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(reader, maxFileBytes+1))
	if err != nil {
		return nil, err
	}

	if len(content) == 0 {
		return nil, errors.New(subject + " is empty")
	}
	if len(content) > maxFileBytes {
		return nil, errors.New(subject + " is larger than 1 MiB; " + urlAdvice)
	}
	return content, nil
}

// parseURL returns the part for a link. The last segment of its path is the filename.
func parseURL(text string) (v1alpha1.Part, error) {
	link, err := url.Parse(text)
	if err != nil || link.Scheme == "" || link.Host == "" {
		return v1alpha1.Part{}, errors.New(
			"write a link that the agent can read, such as https://example.com/ledger.csv; send a local file with --file")
	}

	_, name := path.Split(link.Path)
	return v1alpha1.Part{URL: &text, Filename: name, MediaType: wire.MediaTypeOf(name)}, nil
}

// copyFiles reads the large files of a Delegation, so that its copy has its own ConfigMaps and outlives it. nameFiles
// then changes the references in source.
func (d *draft) copyFiles(ctx context.Context, source *v1alpha1.Delegation) error {
	for _, part := range source.Spec.Message.Parts {
		ref := ptr.Deref(part.ValueFrom, v1alpha1.ValueSource{}).ConfigMapKeyRef
		if ref == nil || ref.Key != fileKey || !fileDigestSuffix.MatchString(ref.Name) {
			continue
		}

		stored := &corev1.ConfigMap{}
		if err := d.client.Get(ctx, client.ObjectKey{Namespace: d.namespace, Name: ref.Name}, stored); err != nil {
			return fmt.Errorf("read the file %s: %w", part.Filename, err)
		}
		d.files = append(d.files, largeFile{content: storedContent(stored, fileKey), ref: ref})
	}
	return nil
}

// storedContent returns the file in a ConfigMap. It also reads data, where kubectl create configmap stores text.
func storedContent(cm *corev1.ConfigMap, key string) []byte {
	return slices.Concat(cm.BinaryData[key], []byte(cm.Data[key]))
}

// nameFiles completes the message's references to its large files.
func (d *draft) nameFiles(delegation string) {
	for _, file := range d.files {
		file.ref.Name = fileConfigMapName(delegation, file.content)
	}
}

// buildConfigMaps returns the ConfigMaps of the large files, without an owner. Texts are in binaryData too, because
// their escapes in JSON could exceed the API server's limit for a request.
func (d *draft) buildConfigMaps(object *v1alpha1.Delegation) (list []*corev1.ConfigMap) {
	for _, file := range d.files {
		if slices.ContainsFunc(list, func(cm *corev1.ConfigMap) bool { return cm.Name == file.ref.Name }) {
			continue
		}

		cm := &corev1.ConfigMap{Immutable: new(true), BinaryData: map[string][]byte{fileKey: file.content}}
		cm.Namespace = object.Namespace
		cm.Name = file.ref.Name
		cm.Labels = inherit.Labels(object.Labels, nil)
		list = append(list, cm)
	}
	return list
}

// checkFiles verifies that the large files can be stored and sent, before the Delegation is created. An approver
// couldn't even delete a reply that waits for its file. It also warns about files that the agent may ignore.
func (d *draft) checkFiles(ctx context.Context, object *v1alpha1.Delegation) error {
	if d.dryRun != "client" {
		d.warnOfConfigMapEncodings(ctx, object)
		d.warnOfUnacceptedFiles(ctx, object)
	}

	if len(d.files) == 0 {
		return nil
	}

	_, err := message.Build(object, record.Envelope{}, d.readLargeFile)
	if err != nil || d.dryRun == "client" {
		return err
	}

	for _, cm := range d.buildConfigMaps(object) {
		stored, err := d.findConfigMap(ctx, cm)
		if stored == nil && err == nil {
			err = client.IgnoreAlreadyExists(d.client.Create(ctx, cm, client.DryRunAll))
		}
		if err != nil {
			return fmt.Errorf("nothing was created, because a large file needs a ConfigMap. To do without one, %s. "+
				"The cause: %w", urlAdvice, err)
		}
	}
	return nil
}

// readLargeFile is a message.Source that knows only the large files.
func (d *draft) readLargeFile(from v1alpha1.ValueSource) (message.Value, error) {
	for _, file := range d.files {
		if ptr.Equal(file.ref, from.ConfigMapKeyRef) {
			return message.Value{Content: file.content}, nil
		}
	}
	return message.Value{}, nil
}

// findConfigMap returns the stored ConfigMap of a file, or nil if there is none. It fails if the content differs.
func (d *draft) findConfigMap(ctx context.Context, wanted *corev1.ConfigMap) (*corev1.ConfigMap, error) {
	stored := &corev1.ConfigMap{}
	if err := d.client.Get(ctx, client.ObjectKeyFromObject(wanted), stored); err != nil {
		return nil, client.IgnoreNotFound(err)
	}

	if !bytes.Equal(storedContent(stored, fileKey), storedContent(wanted, fileKey)) {
		return nil, fmt.Errorf("the ConfigMap exists with other content: %s",
			d.prompt.Kubectl("delete configmap", stored.Namespace, stored.Name))
	}
	return stored, nil
}

// storeFiles creates the ConfigMaps that a stored Delegation lacks.
func (d *draft) storeFiles(ctx context.Context, owner *v1alpha1.Delegation) error {
	for _, cm := range d.buildConfigMaps(owner) {
		// Omit blockOwnerDeletion, for which some clusters require permission to update the owner's finalizers.
		cm.OwnerReferences = []metav1.OwnerReference{
			{APIVersion: v1alpha1.GroupVersion.String(), Kind: "Delegation", Name: owner.Name, UID: owner.UID},
		}
		if err := d.storeFile(ctx, cm); err != nil {
			deletion := d.prompt.Kubectl("delete delegation", owner.Namespace, owner.Name)
			return fmt.Errorf("%s exists, but isn't sent without its ConfigMap %s. Run %s, and then this command again. "+
				"The cause: %w", owner.Name, cm.Name, deletion, err)
		}
	}
	return nil
}

// storeFile creates a ConfigMap. It replaces that of an earlier Delegation of the same name, which the garbage
// collector is about to delete. It keeps one without an owner, which comes from a manifest.
func (d *draft) storeFile(ctx context.Context, cm *corev1.ConfigMap) error {
	stored, err := d.findConfigMap(ctx, cm)
	if stored != nil {
		isOwner := func(ref metav1.OwnerReference) bool { return ref.UID == cm.OwnerReferences[0].UID }
		if len(stored.OwnerReferences) == 0 || slices.ContainsFunc(stored.OwnerReferences, isOwner) {
			return nil
		}
		err = d.client.Delete(ctx, stored, client.Preconditions{UID: &stored.UID})
	}
	if client.IgnoreNotFound(err) != nil && !apierrors.IsConflict(err) {
		return err
	}

	err = d.client.Create(ctx, cm)
	if apierrors.IsAlreadyExists(err) { // the same command runs concurrently
		_, err = d.findConfigMap(ctx, cm)
	}
	return err
}
