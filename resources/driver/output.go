package driver

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/secret"
	"hacluster/resources"
)

const logSizeCheckInterval = 5 * time.Second

// LogFile returns the file that receives the output of a process, a script or an OCF agent. It returns "" for
// other kinds.
func LogFile(s resources.Spec) string {
	hasLog := s.Kind == resources.KindProcess || s.IsScripted()
	if s.StateDir == "" || !hasLog {
		return ""
	}
	return filepath.Join(s.StateDir, s.Name+".log")
}

// LogTail returns the end of a resource's output, or "" if it has written nothing since the given time. For a unit, that
// is the journal of its latest run, in which errors and warnings begin with a priority such as "<3>". Secrets are not masked.
func LogTail(ctx context.Context, s resources.Spec, since time.Time) string {
	if s.Unit != "" {
		return unitLogTail(ctx, resources.UnitName(s.Unit), since)
	}
	f, err := os.Open(LogFile(s))
	if err != nil {
		return ""
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || info.ModTime().Before(since) {
		return ""
	}
	return proc.DropPartialLine(proc.ReadTail(f, proc.LogTailLimit), proc.LogTailLimit)
}

// MaskSecrets masks secrets in the output of a resource, which may end up in the event log.
func MaskSecrets(text string, s resources.Spec) string {
	return secret.Redact(secret.RedactKnown(text, secretValues(s)))
}

// secretValues returns, by name, the values that must be masked in the output of a resource.
func secretValues(s resources.Spec) map[string]string {
	values := map[string]string{}
	maps.Copy(values, s.ProbeSecrets)
	if s.Kind != resources.KindOCF { // The environment of an OCF agent holds its parameters, most of which are not secret.
		for name, value := range s.Env {
			if mayBeSecret(name, value) {
				values[name] = value
			}
		}
	}
	for key, command := range map[string][]string{"command": s.Command, "start": s.Start, "stop": s.Stop, "status": s.Status} {
		for name, value := range secret.InArguments(command[min(1, len(command)):]) {
			values[key+"."+name] = value
		}
	}
	for name, value := range s.Agent.Params {
		if len(secret.Labeled(value)) > 0 {
			values[name] = value
		}
	}
	for name, file := range s.Agent.Secrets {
		values[name], _ = secret.Read(file) // If the file is unreadable, no command runs either.
	}
	return values
}

// mayBeSecret reports whether the value of an environment variable should be masked.
func mayBeSecret(name, value string) bool {
	switch name {
	case "HAD_NODE", "HAD_GROUP", "HAD_RESOURCE": // A value such as "tomcat" occurs in many harmless lines.
		return false
	}
	return len(value) >= secret.MinRedactLength || secret.IsSensitiveName(name)
}
