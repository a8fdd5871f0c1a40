package resources

import (
	"path"
	"slices"

	"hacluster/internal/base/schema"
)

var deployDirsKey = schema.Key{Name: "deploy_dirs", Type: schema.ListOf(schema.AbsolutePath), Example: `["/etc/ssl/idm"]`,
	Doc: "Further directories in which `hactl deploy` may install files. The directories of Tomcat, Apache or an executable jar " +
		"are always allowed."}

func parseDeployDirs(t *schema.Table) (dirs []string) {
	for _, dir := range t.List("deploy_dirs", deployDirsKey.Example) {
		if !schema.IsAbs(dir.Value) || path.Clean(dir.Value) == "/" {
			t.ErrorfAt(dir.Line, "deploy_dirs", "example: "+deployDirsKey.Example, "%q is not the absolute path of a service's directory", dir.Value)
		}
		dirs = append(dirs, dir.Value)
	}
	return dirs
}

// AcceptsDeployments reports whether `hactl deploy` can install files for a resource of this kind.
func (k Kind) AcceptsDeployments() bool {
	return slices.ContainsFunc(k.Type().Keys, func(key schema.Key) bool { return key.Name == deployDirsKey.Name })
}
