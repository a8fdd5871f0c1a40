// This file finds the word that somebody has probably meant.

package text

import (
	"fmt"
	"strings"

	"github.com/xrash/smetrics"
)

// maxWordLength bounds the words that are compared, in bytes: they come from files and requests.
const maxWordLength = 100

// ClosestMatch returns the candidate that is most similar to word, or "" when none is similar. Ties go to the first.
func ClosestMatch(word string, candidates []string) string {
	if len(word) > maxWordLength {
		return ""
	}
	best, bestDistance := "", max(2, len(word)/3)+1
	for _, c := range candidates {
		if d := smetrics.WagnerFischer(strings.ToLower(word), c, 1, 1, 1); d < bestDistance && d < len(c) {
			best, bestDistance = c, d
		}
	}
	return best
}

// DidYouMean returns the hint for a word that is not among the candidates; empty: none is similar.
func DidYouMean(word string, candidates []string) string {
	if n := ClosestMatch(word, candidates); n != "" {
		return fmt.Sprintf("did you mean %q?", n)
	}
	return ""
}
