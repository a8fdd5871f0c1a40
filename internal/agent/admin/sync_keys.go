package admin

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/app/drift"
	"hacluster/internal/app/filetype"
)

// A service needs a certificate together with its key, and a keystore together with its password. The leader sees no
// content, so it finds these pairs by the names of the files and of the values that differ.

var authorityName = regexp.MustCompile(`(?i)(^|[-_.])(root)?ca(certs?)?[-_.]`)

// findCompanions returns the files that must be copied together with one file, including that file. all holds the differences
// of one member.
func findCompanions(file drift.Difference, all []drift.Difference) []drift.Difference {
	all = slices.DeleteFunc(slices.Clone(all), func(d drift.Difference) bool {
		return filetype.KeyRole(d.File) == 0 && !d.ChangesKeyPassword()
	})
	found := []drift.Difference{file}
	for i := 0; i < len(found); i++ {
		for _, d := range all {
			if d.ID != found[i].ID {
				continue
			}
			for _, other := range all {
				isNew := !slices.ContainsFunc(found, func(known drift.Difference) bool { return known.ID == other.ID })
				if isNew && (needs(d, other, all) || needs(other, d, all)) {
					found = append(found, other)
				}
			}
		}
	}
	return found
}

// needs reports whether a key or a keystore is useless without the other file.
func needs(key, other drift.Difference, all []drift.Difference) bool {
	role := filetype.KeyRole(key.File)
	isSameService := key.ID.Resource != "" && key.ID.Resource == other.ID.Resource
	isRelated := isSameService || path.Dir(key.File) == path.Dir(other.File) || stem(key.File) == stem(other.File)
	switch {
	case !isRelated, role == 0, role == filetype.Certificate:
		return false
	case other.ChangesKeyPassword():
		return true
	}

	// A server can have several certificates, each of which belongs to the key with the most similar path.
	similarity := rateKeyPair(key.File, other.File)
	return similarity > 0 && !slices.ContainsFunc(all, func(d drift.Difference) bool {
		return rateKeyPair(key.File, d.File) > similarity || rateKeyPair(d.File, other.File) > similarity
	})
}

// rateKeyPair returns 0 unless the files are a private key and a certificate, and more the better their paths match.
func rateKeyPair(key, certificate string) int {
	isOfAuthority := authorityName.MatchString(path.Base(certificate)) && stem(key) != stem(certificate)
	if filetype.KeyRole(key) != filetype.PrivateKey || filetype.KeyRole(certificate) != filetype.Certificate || isOfAuthority {
		return 0
	}

	similarity := 1
	if path.Dir(key) == path.Dir(certificate) {
		similarity++
	}
	if stem(key) == stem(certificate) {
		similarity += 2
	}
	return similarity
}

// stem returns what the names of a key and of its certificate usually have in common.
func stem(file string) string {
	name := strings.TrimSuffix(path.Base(file), path.Ext(file))
	return strings.NewReplacer("privkey", "", "key", "", "fullchain", "", "chain", "", "cert", "", "crt", "").Replace(name)
}

// findOwnKeystore returns an excluded keystore that the changed password in a file may belong to, or "". The receiver could
// not open that keystore after a copy. differences holds the values of the file.
func (p *syncPlan) findOwnKeystore(differences []drift.Difference) string {
	if !slices.ContainsFunc(differences, drift.Difference.ChangesKeyPassword) {
		return ""
	}

	// The settings of an application name a keystore beside them. Those of the service itself can open any keystore.
	file := differences[0].File
	isOfApplication := filetype.OfExact(file).Is(filetype.InWebInf) && path.Ext(file) != ".conf" && // A drop-in belongs to the service.
		!slices.Contains([]string{"server.xml", "catalina.properties"}, path.Base(file))
	for _, pattern := range p.excluded {
		if filetype.KeyRole(pattern) == filetype.Keystore && (!isOfApplication || path.Dir(file) == path.Dir(pattern)) {
			return pattern
		}
	}
	return ""
}
