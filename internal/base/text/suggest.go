package text

import (
	"fmt"
	"strings"

	"github.com/xrash/smetrics"
)

// maxWordLength limits the cost of comparing untrusted input. It is in bytes.
const maxWordLength = 100

// ClosestMatch returns the candidate with the smallest edit distance to word, or "" if none is similar. The
// first candidate wins a tie.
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

// DidYouMean returns a hint that names the closest candidate, or "" if none is similar.
func DidYouMean(word string, candidates []string) string {
	if n := ClosestMatch(word, candidates); n != "" {
		return fmt.Sprintf("did you mean %q?", n)
	}
	return ""
}
