package api

import "hacluster/internal/core/cluster"

// HideArguments returns a rolling run without the parts of its commands that may contain passwords. Operators get the
// complete commands, because they can continue the run.
func HideArguments(r cluster.RollingRun) cluster.RollingRun {
	if len(r.Command) > 1 {
		r.Command = []string{r.Command[0], "..."}
	}
	if r.Pre != "" {
		r.Pre = "..."
	}
	if r.Post != "" {
		r.Post = "..."
	}
	if r.Deployment != nil {
		r.Deployment = &HideChecksums(*r.Deployment)[0]
	}
	return r
}

// WithoutArguments returns the status with HideArguments applied to its rolling run.
func (s Status) WithoutArguments() Status {
	if s.Rolling != nil {
		s.Rolling = new(*s.Rolling)
		s.Rolling.RollingRun = HideArguments(s.Rolling.RollingRun)
	}
	return s
}
