package secret

import "testing"

func TestVerifyPassword(t *testing.T) {
	const right = "correct horse battery"
	hash, err := HashPassword(right)
	if err != nil || ValidateHash(hash) != nil {
		t.Fatal(err, ValidateHash(hash))
	}
	again, _ := HashPassword(right)
	if !VerifyPassword(right, hash) || !VerifyPassword(right, again) || hash == again {
		t.Error("the right one does not fit, or equal ones can be seen")
	}
	for name, c := range map[string][2]string{"another one": {right + "!", hash}, "of nobody": {right, ""},
		"that of nobody": {"the password of nobody", ""}, "what is kept": {hash, hash}} {
		if VerifyPassword(c[0], c[1]) {
			t.Errorf("%s fits", name)
		}
	}
	if _, err := HashPassword("short"); err == nil {
		t.Error("a short one is kept")
	}
	for _, wrong := range []string{"", "text", "$argon2id$v=19$m=99999999,t=1,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAA",
		"$argon2id$v=19$m=16,t=0,p=0$AAAAAAAAAAAAAAAAAAAAAA$AAAA", "$argon2id$v=19$m=8,t=1,p=1$c2FsdHNhbHQ$"} {
		if ValidateHash(wrong) == nil {
			t.Errorf("%q is accepted", wrong)
		}
	}
}
