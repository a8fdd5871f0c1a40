package runner

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/reconcile"
)

// tenureFile is in the runtime directory of a group. No resource name begins with a dot.
const tenureFile = ".tenure"

// savedTenure lets the next agent verify that a frozen service belongs to the current epoch.
type savedTenure struct {
	Boot  string        `json:"boot"`
	Epoch uint64        `json:"epoch"`
	Since time.Duration `json:"since_ns"` // time since boot
}

// loadTenures reads the tenure file of each leased group, once per process.
func (s *Set) loadTenures(leased map[string]time.Time) {
	if s.cfg.RunDir == "" {
		return
	}
	for group := range leased {
		if _, loaded := s.savedTenures[group]; !loaded {
			s.savedTenures[group] = readTenure(filepath.Join(s.cfg.RunDir, group, tenureFile))
		}
	}
}

// readTenure returns the zero Tenure if the file is missing, damaged or from an earlier boot. That is safe: the agent
// then kills a frozen service instead of thawing it.
func readTenure(file string) reconcile.Tenure {
	data, err := os.ReadFile(file)
	if err != nil {
		return reconcile.Tenure{}
	}
	var saved savedTenure
	if err := json.Unmarshal(data, &saved); err != nil || saved.Boot != clock.BootID() {
		return reconcile.Tenure{}
	}
	return reconcile.Tenure{Epoch: saved.Epoch, OnNode: clock.FromBoot(saved.Since)}
}

// saveTenure writes a tenure for the next agent, unless the file already has its epoch.
func (s *Set) saveTenure(group string, tenure reconcile.Tenure) error {
	if s.cfg.RunDir == "" || s.savedTenures[group].Epoch == tenure.Epoch {
		return nil
	}
	s.savedTenures[group] = tenure
	data, err := json.Marshal(savedTenure{Boot: clock.BootID(), Epoch: tenure.Epoch, Since: clock.SinceBoot(tenure.OnNode)})
	if err != nil {
		return err
	}
	dir := filepath.Join(s.cfg.RunDir, group)
	return errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, tenureFile), data, 0o644))
}
