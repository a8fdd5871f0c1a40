package members

import (
	"context"
	"strings"
	"testing"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/secret"
)

// Whoever takes a right away and misspells the name has to find the right one.
func TestAUserThatThereIsNotIsLookedFor(t *testing.T) {
	kept, err := secret.HashPassword("a long password")
	if err != nil {
		t.Fatal(err)
	}
	s := &Registrar{Raft: replicated(cluster.State{})}
	for _, order := range []func(context.Context, api.Write) (api.Reply, error){s.RemoveUser, s.SetPassword} {
		_, err := order(t.Context(), api.Write{About: api.About{NewUser: api.NewUser{User: "ana", Password: kept}}})
		if err == nil || !strings.Contains(api.AsError(err).Hint, "hactl user list") {
			t.Errorf("%+v", err)
		}
	}
}
