package api

import (
	"cmp"
	"strings"

	"hacluster/internal/core/cluster"
)

// DefaultWitnessCredentials is the credentials file of a witness store with a URL, unless the request names another.
const DefaultWitnessCredentials = "/etc/had/witness-credentials"

// SetWitnessRequest tests a file share or cloud storage from both members, and then uses it as the witness store. The
// test can take two minutes. A dry run also tests the store.
type SetWitnessRequest struct {
	Path string `json:"path,omitempty"` // A directory on a file share. Set either this field or url.
	URL  string `json:"url,omitempty"`  // An Azure Blob container or an S3 bucket, without credentials.
	// The file on each member that contains the SAS token for Azure, or ACCESS_KEY_ID:SECRET_ACCESS_KEY for S3. The
	// default is /etc/had/witness-credentials.
	CredentialsFile string `json:"credentials_file,omitempty"`
	CAFile          string `json:"ca_file,omitempty"` // The file on each member with the CA certificates for the URL.
	Region          string `json:"region,omitempty"`  // The S3 region. The default is the region in the URL, or us-east-1.
	DryRun          bool   `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r SetWitnessRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/witness", DryRun: r.DryRun}
}

func (r SetWitnessRequest) validate() error {
	if r.URL == "" && cmp.Or(r.CredentialsFile, r.CAFile, r.Region) != "" {
		return Errorf(CodeInvalid, "remove these options. The credentials of a file share belong to its mount",
			"a credentials file, a CA file and a region apply only to a URL")
	}
	for _, file := range []string{r.CredentialsFile, r.CAFile} {
		// Windows also accepts paths below /etc/had. The error does not quote the name, in case it is the secret itself.
		isAbsolute := strings.HasPrefix(file, "/") || strings.Contains(file, `:\`)
		if file != "" && !isAbsolute {
			return Errorf(CodeInvalid, "name a file that exists on both members, such as "+DefaultWitnessCredentials,
				"the credentials file and the CA file must have absolute paths")
		}
	}
	return nil
}

// Location returns the location of the store, with defaults.
func (r SetWitnessRequest) Location() cluster.WitnessLocation {
	location := cluster.WitnessLocation{Path: r.Path, URL: r.URL, CAFile: r.CAFile, Region: r.Region}
	if r.URL != "" {
		location.CredentialsFile = cmp.Or(r.CredentialsFile, DefaultWitnessCredentials)
	}
	return location
}

// RemoveWitnessRequest stops using the witness store. Both members must be up.
type RemoveWitnessRequest struct {
	DryRun bool `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r RemoveWitnessRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "DELETE /v1/witness", DryRun: r.DryRun}
}
