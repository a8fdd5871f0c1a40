package apply

import (
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

type unchangingState cluster.State

func (s unchangingState) State() cluster.State   { return cluster.State(s) }
func (unchangingState) Changed() <-chan struct{} { return nil }

func TestApplyRefusesOutdatedFile(t *testing.T) {
	const text = "name = \"idm\"\n"
	anna, ben := config.WithOrigin(text, 7), config.WithOrigin(text, 7)
	st := cluster.State{Cluster: "idm", ConfigVersion: 8, ConfigText: anna}
	_, err := (&Leader{Raft: unchangingState(st)}).Apply(t.Context(), api.ApplyRequest{Config: ben})
	if err == nil || api.AsError(err).Code != api.CodeRefused {
		t.Errorf("a second copy of version 7: got %v, want a refusal", err)
	}
	for _, file := range []string{anna + "# Edited again.\n", config.WithOrigin(text, 8), text} {
		if err := checkOrigin(st, file); err != nil {
			t.Errorf("%q: %v", file, err)
		}
	}
}
