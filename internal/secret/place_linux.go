package secret

func localPath(path string) string { return path }
