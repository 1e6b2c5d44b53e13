// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package message

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"
)

// checkNumbers returns ErrInvalid with the place of the first number that isn't exact, in the order of the keys.
func checkNumbers(value any, at *field.Path) error {
	switch v := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			if err := checkNumbers(v[key], at.Child(key)); err != nil {
				return err
			}
		}
	case []any:
		for i := range v {
			if err := checkNumbers(v[i], at.Index(i)); err != nil {
				return err
			}
		}
	case json.Number:
		if !isExact(v) {
			return fmt.Errorf("%w: %.200s is %.50s, and the API server rounds numbers of more than 64 bits; "+
				"write it as a string, or put the content into a ConfigMap and send it with valueFrom", ErrInvalid, at, v)
		}
	}
	return nil
}

// isExact reports whether the API server, which has int64 and float64, keeps a number as written. Beyond int64 rounding
// can't be detected, so no integer counts as exact. A fraction is checked only if it isn't rounded yet.
func isExact(n json.Number) bool {
	if _, err := n.Int64(); err == nil {
		return true
	}
	f, err := n.Float64()
	return err == nil && math.Abs(f) < 1<<63 &&
		extractDigits(n.String()) == extractDigits(strconv.FormatFloat(f, 'e', -1, 64))
}

// extractDigits returns a number's digits without sign, point, exponent and the zeros around them.
func extractDigits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}
