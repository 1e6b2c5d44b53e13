// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build !unix

package cli

import "os"

// isInForeground is true on systems without job control.
func isInForeground(*os.File) bool { return true }

func hasPendingLine(*os.File) bool { return false }

func isAtEOF(*os.File) bool { return false }
