package address

import "time"

// minRenewalGain is the smallest extension for which a lifetime is renewed. It is larger than on Linux,
// because Windows notifies every program that watches addresses of each renewal.
const minRenewalGain = 250 * time.Millisecond
