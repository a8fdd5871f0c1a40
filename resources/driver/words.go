package driver

import (
	"context"
	"os"
	"strings"

	"hacluster/internal/proc"
	"hacluster/internal/secret"
	"hacluster/resources"
)

// LastErrorLine returns the line by which a resource explained a failure; empty: there is none. Only a program that ended
// unexpectedly had something to say.
func LastErrorLine(ctx context.Context, s resources.Spec, failure string) string {
	if s.Unit != "" {
		return proc.LastErrorLine(MaskSecrets(unitWords(ctx, resources.UnitName(s.Unit)), s))
	}
	if !strings.Contains(failure, proc.ExitStatus) || LogFile(s) == "" ||
		s.Kind == resources.KindOCF { // the agent said it
		return ""
	}
	f, err := os.Open(LogFile(s))
	if err != nil {
		return ""
	}
	defer f.Close()
	//safeguard:words-with-secrets
	return proc.LastErrorLine(MaskSecrets(proc.ReadTail(f, 8<<10), s))
}

// MaskSecrets replaces the secrets of a resource in what it has written: that may become part of the history.
func MaskSecrets(text string, s resources.Spec) string {
	return secret.Redact(secret.RedactKnown(text, hidden(s)))
}
