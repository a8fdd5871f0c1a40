// This file keeps passwords so that nobody learns them from what is kept.

package secret

import (
	"errors"
	"sync"

	"github.com/alexedwards/argon2id"
)

// MinPasswordLength is how many characters a password has at least.
const MinPasswordLength = 12

// hashParams are those that OWASP recommends: one check takes 19 MiB for some hundredths of a second.
var hashParams = argon2id.Params{Memory: 19 << 10, Iterations: 2, Parallelism: 1, SaltLength: 16, KeyLength: 32}

const maxMemoryKiB, maxIterations = 64 << 10, 10 // that a check may take: in KiB, and rounds

// HashPassword returns what is kept of a password.
func HashPassword(password string) (string, error) {
	if len([]rune(password)) < MinPasswordLength {
		return "", errors.New("it is too short")
	}
	return argon2id.CreateHash(password, &hashParams)
}

// ValidateHash refuses what Keep has not made.
func ValidateHash(hash string) error {
	p, _, _, err := argon2id.DecodeHash(hash)
	switch {
	case err != nil:
		return err
	case p.Memory > maxMemoryKiB || p.Iterations > maxIterations || p.Iterations < 1 || p.Parallelism < 1:
		return errors.New("it would take too long to check")
	case p.KeyLength < hashParams.KeyLength:
		return errors.New("its key is too short")
	}
	return nil
}

var dummyHash = sync.OnceValue(func() string {
	kept, _ := HashPassword("the password of nobody")
	return kept
})

// VerifyPassword reports whether a password is the one that was kept. It takes as long when none was.
func VerifyPassword(password, hash string) bool {
	against := hash
	if ValidateHash(hash) != nil {
		against = dummyHash()
	}
	matches, err := argon2id.ComparePasswordAndHash(password, against)
	return matches && err == nil && against == hash
}
