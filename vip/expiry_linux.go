package vip

// LoadExpiryDelay returns the zero value, because Linux needs no measurement.
func LoadExpiryDelay() (ExpiryDelay, error) { return ExpiryDelay{}, nil }
