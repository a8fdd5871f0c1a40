package cluster

import (
	"fmt"
	"testing"
	"time"
)

func TestSignOutsAreBoundedAndForgetNothing(t *testing.T) {
	start := time.Unix(1e9, 0)
	signIn := func(account string, number int) SignIn {
		return SignIn{Account: account, ID: fmt.Sprint(number), Expires: start.Add(12*time.Hour + time.Duration(number)*time.Second)}
	}
	var s State
	signOut := func(in SignIn, at time.Time) { s, _ = s.Apply(Proposal{Command: SignOut{in}, At: at}) }

	const count = 1000
	signOut(signIn("anna", 1), start)
	for i := range count {
		signOut(signIn("viewer", i*7%count), start)
	}
	if len(s.SignOuts) > 1+maxSignOutsPerAccount || len(s.Events) > 0 {
		t.Errorf("%d entries and %d events are stored", len(s.SignOuts), len(s.Events))
	}
	for i := range count {
		if !s.SignOuts.Contains(signIn("viewer", i)) {
			t.Fatalf("sign-in %d is valid again", i)
		}
	}
	if !s.SignOuts.Contains(signIn("anna", 1)) || s.SignOuts.Contains(signIn("anna", 0)) || s.SignOuts.Contains(signIn("viewer", count)) {
		t.Errorf("another account or a later sign-in is affected: %+v", s.SignOuts)
	}

	later := start.Add(24 * time.Hour)
	signOut(SignIn{Account: "bert", ID: "x", Expires: later.Add(time.Hour)}, later)
	if len(s.SignOuts) != 1 {
		t.Errorf("expired entries are kept: %+v", s.SignOuts)
	}
}

func TestSignOutHasTheFormatOfVersion23(t *testing.T) {
	p := Proposal{Command: SignOut{SignIn{Account: "anna", ID: "x", Expires: time.Unix(1e9, 0)}}}
	s, _ := State{}.Apply(p)
	if p.Format() != Format23 || s.Format() != Format23 {
		t.Errorf("the command has format %d, and the state has format %d", p.Format(), s.Format())
	}
}
