package main

// keyFileMode is the mode of a private key file.
const keyFileMode = "-rw------- "

func matchesGolden(got, want string) bool { return got == want }
