package deployer

// Destinations returns the paths that a deployment changes on this member, including unpacked directories and removed
// files. A path that contains links is listed both with and without them. The result is empty until the upload is sealed.
func (d *Deployer) Destinations(upload string) []string { return d.cfg.Store.Destinations(upload) }
