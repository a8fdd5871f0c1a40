// This file keeps passwords so that nobody learns them from what is kept.

package secret

import (
	"errors"
	"sync"

	"github.com/alexedwards/argon2id"
)

// Shortest is how many characters a password has at least.
const Shortest = 12

// params are those that OWASP recommends: one check takes 19 MiB for some hundredths of a second.
var params = argon2id.Params{Memory: 19 << 10, Iterations: 2, Parallelism: 1, SaltLength: 16, KeyLength: 32}

const mostMemory, mostIterations = 64 << 10, 10 // that a check may take: in KiB, and rounds

// Keep returns what is kept of a password.
func Keep(text string) (string, error) {
	if len([]rune(text)) < Shortest {
		return "", errors.New("it is too short")
	}
	return argon2id.CreateHash(text, &params)
}

// Check refuses what Keep has not made.
func Check(kept string) error {
	p, _, _, err := argon2id.DecodeHash(kept)
	switch {
	case err != nil:
		return err
	case p.Memory > mostMemory || p.Iterations > mostIterations || p.Iterations < 1 || p.Parallelism < 1:
		return errors.New("it would take too long to check")
	case p.KeyLength < params.KeyLength:
		return errors.New("its key is too short")
	}
	return nil
}

var nobody = sync.OnceValue(func() string {
	kept, _ := Keep("the password of nobody")
	return kept
})

// Fits reports whether a password is the one that was kept. It takes as long when none was.
func Fits(text, kept string) bool {
	against := kept
	if Check(kept) != nil {
		against = nobody()
	}
	fits, err := argon2id.ComparePasswordAndHash(text, against)
	return fits && err == nil && against == kept
}
