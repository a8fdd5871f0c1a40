package pki

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

const (
	tokenPrefix    = "had2"
	tokenIDLen     = 12 // hex digits
	secretLen      = 32 // hex digits: 128 bit
	fingerprintLen = 2 * sha256.Size
)

// ErrInvalidToken is wrapped by every error that rejects a join token.
var ErrInvalidToken = errors.New("invalid join token")

// Token allows one node to join. It contains the CA's fingerprint, so that the node can authenticate the
// cluster before it sends the secret.
type Token struct {
	ID          string // 12 hex digits; identifies the token in the replicated state
	Secret      string // 32 hex digits
	Fingerprint string // 64 hex digits; identifies the cluster CA
}

// NewToken generates a token for the cluster with the given CA fingerprint.
func NewToken(fingerprint string) Token {
	b := make([]byte, (tokenIDLen+secretLen)/2)
	rand.Read(b)
	s := hex.EncodeToString(b)
	return Token{ID: s[:tokenIDLen], Secret: s[tokenIDLen:], Fingerprint: fingerprint}
}

// String formats the token as had2.ID.SECRET.FINGERPRINT. The result contains the secret and must not be
// logged.
func (t Token) String() string {
	return strings.Join([]string{tokenPrefix, t.ID, t.Secret, t.Fingerprint}, ".")
}

// ParseToken parses the result of Token.String, ignoring surrounding white space. Errors wrap ErrInvalidToken
// and never contain the secret.
func ParseToken(s string) (Token, error) {
	s = strings.TrimSpace(s)
	parts := strings.Split(s, ".")
	if IsSetupToken(s) {
		return Token{}, fmt.Errorf("%w: it is a setup token, which only `hactl init` and `hactl join` accept", ErrInvalidToken)
	}
	if parts[0] != tokenPrefix {
		return Token{}, fmt.Errorf("%w: it must begin with %q. Copy the whole token that `hactl token` printed",
			ErrInvalidToken, tokenPrefix+".")
	}
	if len(parts) != 4 {
		return Token{}, fmt.Errorf("%w: it has %d parts instead of 4. Copy the whole token that `hactl token` printed",
			ErrInvalidToken, len(parts))
	}
	t := Token{ID: parts[1], Secret: parts[2], Fingerprint: parts[3]}
	fields := []struct {
		name, value string
		digits      int
	}{
		{"id", t.ID, tokenIDLen},
		{"secret", t.Secret, secretLen},
		{"CA fingerprint", t.Fingerprint, fingerprintLen},
	}
	for _, field := range fields {
		if !isLowerHex(field.value, field.digits) {
			return Token{},
				fmt.Errorf("%w: its %s is not %d lowercase hex digits. Copy the token again, or create a new "+
					"token with `hactl token`",
					ErrInvalidToken, field.name, field.digits)
		}
	}
	return t, nil
}

func isLowerHex(s string, digits int) bool {
	return len(s) == digits && strings.Trim(s, "0123456789abcdef") == ""
}

// Hash returns the SHA-256 of the secret in hex. The cluster stores only this hash. The secret has 128 random
// bits, so it needs no slow password hash.
func (t Token) Hash() string {
	sum := sha256.Sum256([]byte(t.Secret))
	return hex.EncodeToString(sum[:])
}

// Matches reports in constant time whether the secret has the given hash.
func (t Token) Matches(hash string) bool {
	return subtle.ConstantTimeCompare([]byte(t.Hash()), []byte(hash)) == 1
}
