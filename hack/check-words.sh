#!/usr/bin/env bash
# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0
#
# Reports the words of words.txt in tracked Go, Markdown, YAML, JavaScript and shell files.
# Usage: hack/check-words.sh [PATH...]
set -euo pipefail

git ls-files --error-unmatch -- "${@:-.}" | awk -F ' +-> +' '
	FNR == NR {
		if (NF == 2 && !/^#/) { words[++n] = $1; advice[n] = $2 }
		next
	}
	/\.(go|md|ya?ml|m?js|sh)$/ {
		for (number = 1; (getline line < $0) > 0; number++) {
			gsub(/[a-z][A-Z]/, "_", line) # part of an identifier, such as http.NoBody
			line = " " tolower(line) " "
			gsub(/["`][a-z:]+["`]/, "\"\"", line) # a single quoted word is a value, such as the name of a user
			for (i = 1; i <= n; i++) {
				if (index(line, words[i]) && line ~ "[^a-z0-9_-]" words[i] "[^a-z0-9_-]") {
					printf "%s:%d: \"%s\": %s\n", $0, number, words[i], advice[i]
					failed = 1
				}
			}
		}
		close($0)
	}
	END { exit failed }
' "$(dirname "${BASH_SOURCE[0]}")/words.txt" -
