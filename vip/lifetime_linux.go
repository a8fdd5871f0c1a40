package vip

// LoadExpiryDelay is the same on every machine.
func LoadExpiryDelay() (ExpiryDelay, error) { return ExpiryDelay{}, nil }
