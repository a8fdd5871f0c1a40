package secret

import (
	"errors"
	"sync"

	"github.com/alexedwards/argon2id"
)

// MinPasswordLength is the minimum number of characters in a password.
const MinPasswordLength = 12

// hashParams follows the OWASP recommendation for Argon2id. One verification uses 19 MiB for tens of
// milliseconds.
var hashParams = argon2id.Params{Memory: 19 << 10, Iterations: 2, Parallelism: 1, SaltLength: 16, KeyLength: 32}

// These limits keep a crafted hash from exhausting memory or CPU time.
const (
	maxMemoryKiB  = 64 << 10
	maxIterations = 10
)

// HashPassword returns a salted Argon2id hash. It fails if the password is shorter than MinPasswordLength.
func HashPassword(password string) (string, error) {
	if len([]rune(password)) < MinPasswordLength {
		return "", errors.New("it is too short")
	}
	return argon2id.CreateHash(password, &hashParams)
}

// ValidateHash returns an error if hash is malformed, has a short key or is too expensive to verify.
func ValidateHash(hash string) error {
	p, _, _, err := argon2id.DecodeHash(hash)
	switch {
	case err != nil:
		return err
	case p.Memory > maxMemoryKiB || p.Iterations > maxIterations, p.Iterations < 1 || p.Parallelism < 1:
		return errors.New("its cost parameters are too high")
	case p.KeyLength < hashParams.KeyLength:
		return errors.New("its key is too short")
	}
	return nil
}

// dummyHash gives VerifyPassword the usual amount of work when there is no valid hash.
var dummyHash = sync.OnceValue(func() string {
	kept, _ := HashPassword("the password of nobody")
	return kept
})

// VerifyPassword reports whether password matches hash. It takes just as long for an empty or invalid hash,
// so that the response time does not reveal which users exist.
func VerifyPassword(password, hash string) bool {
	if ValidateHash(hash) != nil {
		_, _ = argon2id.ComparePasswordAndHash(password, dummyHash())
		return false
	}
	matches, err := argon2id.ComparePasswordAndHash(password, hash)
	return matches && err == nil
}
