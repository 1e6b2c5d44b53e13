// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"os"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
)

func TestMain(m *testing.M) { os.Exit(controllertest.Run(m)) }
