package secret

import "testing"

func TestOnlyTheRightPasswordFits(t *testing.T) {
	const right = "correct horse battery"
	kept, err := Keep(right)
	if err != nil || Check(kept) != nil {
		t.Fatal(err, Check(kept))
	}
	again, _ := Keep(right)
	if !Fits(right, kept) || !Fits(right, again) || kept == again {
		t.Error("the right one does not fit, or equal ones can be seen")
	}
	for name, c := range map[string][2]string{"another one": {right + "!", kept}, "of nobody": {right, ""},
		"that of nobody": {"the password of nobody", ""}, "what is kept": {kept, kept}} {
		if Fits(c[0], c[1]) {
			t.Errorf("%s fits", name)
		}
	}
	if _, err := Keep("short"); err == nil {
		t.Error("a short one is kept")
	}
	for _, wrong := range []string{"", "text", "$argon2id$v=19$m=99999999,t=1,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAA",
		"$argon2id$v=19$m=16,t=0,p=0$AAAAAAAAAAAAAAAAAAAAAA$AAAA", "$argon2id$v=19$m=8,t=1,p=1$c2FsdHNhbHQ$"} {
		if Check(wrong) == nil {
			t.Errorf("%q is accepted", wrong)
		}
	}
}
