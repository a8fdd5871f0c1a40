package vip

// Of is the same on every machine.
func Of() (Lateness, error) { return Lateness{}, nil }
