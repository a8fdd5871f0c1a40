package catalog

import "time"

const renewCertificate = "Install a new certificate on every member. Then reload the service, or restart it when users can be interrupted."

var ServiceCertificateExpires = incidentKind(Kind{
	Code: "service-certificate-expires", EventID: 1040, Severity: Warning, Category: CategoryResource,
	Description: "An HTTPS probe receives a server certificate that expires within 21 days.",
	Summary:     "the TLS certificate of resource {resource} on {node} expires on {date}",
	Resolved:    "the warning about the TLS certificate of resource {resource} on {node} is closed",
	Cause:       "Probe \"{probe}\" receives a certificate[[ for {host}]] that expires soon. Browsers will then reject it.",
	Remedy:      renewCertificate,

	WorsensTo:    ServiceCertificateExpired,
	ResolveAfter: 2 * time.Minute, // A restart of the service must not look like a renewal.
})

var ServiceCertificateExpired = incidentKind(Kind{
	Code: "service-certificate-expired", EventID: 1041, Severity: Critical, Category: CategoryResource,
	Description: "An HTTPS probe receives a server certificate that has expired. The cluster does not restart or move " +
		"the service because of this.",
	Summary:  "the TLS certificate of resource {resource} on {node} expired on {date}",
	Resolved: "resource {resource} on {node} no longer serves an expired TLS certificate",
	Cause:    "Probe \"{probe}\" receives an expired certificate[[ for {host}]]. Browsers and other clients that check it reject the connection.",
	Remedy:   renewCertificate,

	ResolveAfter: 2 * time.Minute,
})
