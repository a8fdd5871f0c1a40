package members

import (
	"strings"
	"testing"

	"hacluster/internal/base/secret"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// An administrator who misspells a name while revoking access must learn how to find the right one.
func TestUnknownUserHintsAtUserList(t *testing.T) {
	kept, err := secret.HashPassword("a long password")
	if err != nil {
		t.Fatal(err)
	}
	s := &Registrar{Raft: fixedState(cluster.State{})}
	_, removeErr := s.RemoveUser(t.Context(), api.RemoveUserRequest{User: "ana"})
	_, passwordErr := s.SetPassword(t.Context(), api.SetPasswordRequest{User: "ana", Password: kept})
	for _, err := range []error{removeErr, passwordErr} {
		if err == nil || !strings.Contains(api.AsError(err).Hint, "hactl user list") {
			t.Errorf("%+v", err)
		}
	}
}
