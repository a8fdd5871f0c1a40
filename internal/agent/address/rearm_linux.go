package address

import "time"

// rearmGain is the least gain in lifetime that is worth the system calls of another arming.
const rearmGain = 50 * time.Millisecond
