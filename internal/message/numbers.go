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

// int64Bound is the smallest positive integer that overflows an int64.
const int64Bound = 1 << 63

// checkNumbers returns ErrInvalid with the path of the first number, in key order, that the API server may round.
func checkNumbers(value any, path *field.Path) error {
	switch value := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			if err := checkNumbers(value[key], path.Child(key)); err != nil {
				return err
			}
		}

	case []any:
		for i, element := range value {
			if err := checkNumbers(element, path.Index(i)); err != nil {
				return err
			}
		}

	case json.Number:
		if !isExact(value) {
			return fmt.Errorf("%w: %.200s is %.50s, and the API server rounds numbers of more than 64 bits; "+
				"write it as a string, or put the content into a ConfigMap and send it with valueFrom",
				ErrInvalid, path, value)
		}
	}

	return nil
}

// isExact reports whether a number survives the API server's conversion to int64 or float64.
func isExact(number json.Number) bool {
	if _, err := number.Int64(); err == nil {
		return true
	}

	// An integer beyond int64 may have been rounded already. That is undetectable, so none counts as exact.
	float, err := number.Float64()
	if err != nil || math.Abs(float) >= int64Bound {
		return false
	}

	// This catches an overly precise fraction only before the API server has rounded it.
	roundTripped := strconv.FormatFloat(float, 'e', -1, 64)
	return significantDigits(number.String()) == significantDigits(roundTripped)
}

// significantDigits strips the sign, the decimal point, the exponent, and leading and trailing zeros from a number.
func significantDigits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}
