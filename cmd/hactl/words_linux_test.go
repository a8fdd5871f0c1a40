package main

// keyFileMode is the mode of a private key file.
const private = "-rw------- "

func same(got, want string) bool { return got == want }
