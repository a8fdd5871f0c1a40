package tomcat

import (
	"hacluster/internal/app/installation"
	"hacluster/internal/base/servicefs"
)

// chooseAccess sets files and refusal. This process opens the files itself, so the machine must be known to refuse links.
func (w *workDir) chooseAccess(in installation.Installation) {
	w.files = in.Files.Within(in.Base).CreatingFor(in.User)
	w.refusal = servicefs.CheckSelftest()
}
