package runner

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/reconcile"
	"hacluster/resources"
)

// kept is what a Runner takes over from the one before, and leaves to the next agent.
type kept struct {
	outage reconcile.Outage // to be continued
	needed bool             // as resource.Config
	stem   string           // of the files; empty: there is no place for them
}

// Endings of these files.
const (
	neededFile = ".needed" // exists while needed is set, until a reboot
	upFile     = ".up"     // names a boot, and has resource.Outage.Up as the time since then
)

func keptOf(s resources.Spec, inst *reconcile.Instance) kept {
	k := kept{outage: inst.Outage}
	if s.RunDir == "" {
		return k
	}
	k.stem = filepath.Join(s.RunDir, s.Group, s.Name)
	if inst.Added { // they are of a resource that had this name
		_, _ = os.Remove(k.stem+neededFile), os.Remove(k.stem+upFile)
	}
	_, err := os.Lstat(k.stem + neededFile)
	k.needed = err == nil
	text, _ := os.ReadFile(k.stem + upFile) // without it a young service gets the rest of its time to start
	since, thisBoot := strings.CutPrefix(string(text), clock.BootID()+" ")
	if up, err := time.ParseDuration(since); err == nil && thisBoot && k.outage.ReadyStart.IsZero() {
		k.outage.ReadyStart = clock.FromBoot(up)
	}
	return k
}

// note makes or removes the file of needed. It tries once for each change.
func (k *kept) note(needed bool) error {
	if k.stem == "" || needed == k.needed {
		return nil
	}
	if k.needed = needed; !needed {
		return os.RemoveAll(k.stem + neededFile)
	}
	return k.write(neededFile, "")
}

// noteUp writes resource.Effects.Up.
func (k *kept) noteUp(up time.Time) error {
	if k.stem == "" || up.IsZero() {
		return nil
	}
	return k.write(upFile, clock.BootID()+" "+clock.SinceBoot(up).String())
}

func (k *kept) write(ending, text string) error {
	return errors.Join(os.MkdirAll(filepath.Dir(k.stem), 0o755), os.WriteFile(k.stem+ending, []byte(text), 0o644))
}
