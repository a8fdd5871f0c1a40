package pki

import (
	"strings"
	"testing"
	"time"
)

func newSetupToken(t testing.TB) SetupToken {
	t.Helper()
	token, err := NewSetupToken([]string{"n1", "n2"}, []string{"w"}, time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC))
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func parseEdited(t *testing.T, token SetupToken, oldAndNew ...string) SetupToken {
	t.Helper()
	edited, err := ParseSetupToken(strings.NewReplacer(oldAndNew...).Replace(token.String()))
	if err != nil {
		t.Fatal(err)
	}
	return edited
}

func endorsedCA(t *testing.T, token SetupToken) *CA {
	t.Helper()
	ca, err := token.NewCA("shop", "c")
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

func TestSetupTokenEndorsesOnlyItsOwnCA(t *testing.T) {
	token := newSetupToken(t)
	ca := endorsedCA(t, token)
	if !parseEdited(t, token).Endorses(ca.Cert, "n2") || !token.Endorses(ca.Cert, "w") ||
		!parseEdited(t, token.ForWitnesses()).Endorses(ca.Cert, "w") {
		t.Error("the nodes do not trust the CA of their token")
	}
	copied := newCA(t)
	copied.Cert.URIs = ca.Cert.URIs
	for name, other := range map[string]*CA{
		"without a token":            newCA(t),
		"of another token":           endorsedCA(t, newSetupToken(t)),
		"with copied endorsements":   copied,
		"of a token with new expiry": endorsedCA(t, parseEdited(t, token, ":2030", ":2031")),
	} {
		if token.Endorses(other.Cert, "n2") || token.Endorses(other.Cert, "w") {
			t.Errorf("a CA %s is trusted", name)
		}
	}
}

func TestWitnessCannotActAsMember(t *testing.T) {
	token := newSetupToken(t)
	witness := token.ForWitnesses()
	if witness.IsValidFor("n2") || witness.JoinToken("w", "") != token.JoinToken("w", "") {
		t.Error("the token for the witnesses must work for exactly the witnesses")
	}
	for name, forged := range map[string]SetupToken{
		"as it is":         witness,
		"with a new scope": parseEdited(t, witness, ":witness:", ":member:"),
		"with new names":   parseEdited(t, witness, ":n1,n2:w:", ":n1:n2,w:"),
	} {
		if forged.JoinToken("n2", "").Matches(token.JoinToken("n2", "").Hash()) {
			t.Errorf("%s, it yields the join token of a member", name)
		}
		if token.Endorses(endorsedCA(t, forged).Cert, "n2") {
			t.Errorf("%s, it endorses a CA for a member", name)
		}
	}
}

func TestInvalidSetupTokensAreRejected(t *testing.T) {
	token := newSetupToken(t)
	for _, edit := range [][2]string{{"had2-setup", "had2"}, {":member:", ":admin:"}, {"05Z", "05.5Z"}, {"n1,n2", "n1,n1"},
		{"n1,n2", ""}, {"n1,n2", "n1,"}, {"n1,n2:w", "n1:"}, {":w:", ":"}, {token.secret, token.secret[1:]}} {
		_, err := ParseSetupToken(strings.Replace(token.String(), edit[0], edit[1], 1))
		if err == nil || strings.Contains(err.Error(), token.secret[1:]) {
			t.Errorf("%q as %q: %v", edit[0], edit[1], err)
		}
	}
}

func FuzzParseSetupToken(f *testing.F) {
	f.Add(newSetupToken(f).String())
	f.Add("had2-setup:::::")
	f.Fuzz(func(t *testing.T, s string) {
		token, err := ParseSetupToken(s)
		if err == nil && token.String() != strings.TrimSpace(s) {
			t.Errorf("%q parsed to %q", s, token)
		}
	})
}
