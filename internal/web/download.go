// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"errors"
	"mime"
	"net/http"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/delegation-dev/delegation-operator/internal/results"
)

var errNoSuchFile = errors.New("the job doesn't list a file of that name")

// sendFile serves a download. It ignores the agent's media type, so that the browser never runs HTML or SVG.
func (v *visit) sendFile(ctx context.Context) error {
	d, err := v.getDelegation(ctx, v.Request.PathValue("name"))
	if err != nil {
		return err
	}

	id := v.Request.PathValue("file")
	files, err := v.listFiles(ctx, d, v.Request.PathValue("source"))
	at := slices.IndexFunc(files, func(f file) bool { return f.id == id })
	if at < 0 {
		return v.showFileError(http.StatusNotFound, "This file", cmp.Or(err, errNoSuchFile))
	}

	f := files[at]
	f.content, err = f.read()
	if apierrors.IsUnauthorized(err) {
		return err
	}
	if err != nil {
		return v.showFileError(readErrorStatus(err), f.Label(), err)
	}

	name := cmp.Or(f.fileName, results.CleanFileName(f.Name))
	header := v.w.Header()
	header.Set("Content-Type", cmp.Or(f.ImageType(), "application/octet-stream"))
	header.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	header.Set("Content-Security-Policy", "default-src 'none'; sandbox")
	_, _ = v.w.Write(f.content)
	return nil
}

func (v *visit) showFileError(status int, name string, cause error) error {
	v.status = status
	return v.render("error", name+" can't be opened", errorPage{
		Cause: describeReadError(cause),
		Job:   v.Request.PathValue("name"),
	})
}

func readErrorStatus(err error) int {
	if errors.Is(err, results.ErrExpired) || errors.Is(err, results.ErrTruncated) {
		return http.StatusGone
	}
	return httpStatus(err)
}
