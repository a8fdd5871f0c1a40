package runner

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"time"

	"hacluster/internal/clock"
)

// tenureFile is in the runtime directory of a group. No resource name begins with a dot.
const tenureFile = ".tenure"

// savedTenure lets the next agent verify that a frozen service belongs to the current epoch.
type savedTenure struct {
	Boot  string        `json:"boot"`
	Epoch uint64        `json:"epoch"`
	Since time.Duration `json:"since_ns"` // after the boot
}

// syncTenure is called when this process gets its first lease for an epoch of a group. It continues the tenure of a
// previous agent for the same epoch, or saves the new one. Without the file, the next agent kills a frozen service.
func (s *Set) syncTenure(group string) error {
	if s.RunDir == "" {
		return nil
	}
	t, file := s.tenures[group], filepath.Join(s.RunDir, group, tenureFile)
	var saved savedTenure
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err == nil && saved.Boot == clock.BootID() && saved.Epoch == t.Epoch {
		t.OnNode = clock.FromBoot(saved.Since)
		s.tenures[group] = t
		return nil
	}
	text, err = json.Marshal(savedTenure{Boot: clock.BootID(), Epoch: t.Epoch, Since: clock.SinceBoot(t.OnNode)})
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, text, 0o644))
}
