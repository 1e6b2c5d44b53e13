// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// saveStored saves the results that are stored in the cluster or the bucket.
func (a *artifactsCommand) saveStored(ctx context.Context, entries []v1alpha1.ArtifactStatus) error {
	bucket := a.openBucket()
	var reader *results.Reader
	return a.save(entries, func(i int) ([]byte, error) {
		if i == 0 || path.Dir(entries[i].Name) != path.Dir(entries[i-1].Name) {
			reader = results.NewReader(a.client, bucket, a.namespace) // it caches ConfigMaps, so each Delegation gets its own
		}
		return reader.Read(ctx, entries[i])
	})
}

// save writes the entries' contents. It calls read with the index of each entry, in order.
func (a *artifactsCommand) save(entries []v1alpha1.ArtifactStatus, read func(int) ([]byte, error)) error {
	if len(entries) == 0 {
		return errors.New("nothing was saved")
	}

	missing := 0
	for i, e := range entries {
		content, err := read(i)
		if err == nil {
			err = a.writeFile(e.Name, content)
		}

		switch {
		case errors.Is(err, results.ErrLink):
			a.printf("%s  not fetched: %s\n", e.Name, e.URL)
		case err != nil:
			missing++
			a.note("%s is not saved: %v", e.Name, err)
		default:
			a.printf("%s  %s\n", e.Name, screen.Count(len(content), "byte"))
		}
	}

	if missing > 0 {
		return fmt.Errorf("%d of %s not saved", missing, screen.Count(len(entries), "artifact"))
	}

	return nil
}

// writeFile writes a file atomically. os.Root refuses names and symbolic links that lead out of the directory.
func (a *artifactsCommand) writeFile(name string, content []byte) error {
	if err := os.MkdirAll(a.dir, 0o755); err != nil {
		return err
	}

	root, err := os.OpenRoot(a.dir)
	if err != nil {
		return err
	}

	defer func() { _ = root.Close() }()

	if _, err := root.Lstat(name); err == nil && !a.overwrite {
		return errors.New("the file exists; add --overwrite, or choose another directory")
	}

	temporary := ".part-" + rand.Text()
	defer func() { _ = root.Remove(temporary) }() // it remains only after an error

	if err := root.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	if err := root.WriteFile(temporary, content, 0o644); err != nil {
		return err
	}

	return root.Rename(temporary, name)
}

// checkAllListed returns an error if a result has no entry, so that a script doesn't mistake a partial set for all.
func checkAllListed(list []*v1alpha1.Delegation) error {
	for _, d := range list {
		if omitted := d.Status.OmittedArtifacts; omitted != nil && omitted.Unlisted > 0 {
			return fmt.Errorf("%s has results that aren't listed, and so aren't saved", d.Name)
		}
	}

	return nil
}
