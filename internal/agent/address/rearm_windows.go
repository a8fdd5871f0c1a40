package address

import "time"

// rearmGain is longer than on Linux: Windows informs every program that watches addresses about each arming.
const rearmGain = 250 * time.Millisecond
