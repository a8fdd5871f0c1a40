package cluster

import "cmp"

// WitnessLocation says where a witness store is. Either Path or URL is set. The location is replicated and
// displayed, so it never contains a secret: each member reads the credentials from its own file.
type WitnessLocation struct {
	// Path is a directory on a file share: a mount point on Linux, or a UNC path on Windows.
	Path string `json:"path,omitempty"`
	// URL is an Azure Blob container or an S3 bucket, optionally followed by a prefix. It has no query.
	URL string `json:"url,omitempty"`
	// CredentialsFile is the file on each member that contains the SAS token for Azure Blob, or
	// ACCESS_KEY_ID:SECRET_ACCESS_KEY for S3.
	CredentialsFile string `json:"credentials_file,omitempty"`
	// Region is the S3 region. By default it is taken from the host name of the URL, or is us-east-1.
	Region string `json:"region,omitempty"`
	// CAFile is the file on each member with the CA certificates for the URL. By default the CAs of the
	// operating system are trusted.
	CAFile string `json:"ca_file,omitempty"`
}

// String returns the path or the URL.
func (l WitnessLocation) String() string { return cmp.Or(l.Path, l.URL) }
