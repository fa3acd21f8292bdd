// Package starttimeout keeps systemd from ending a start whose image is still being fetched.
//
// systemd gives a start 90 seconds, or TimeoutStartSec=, unless the unit asks for more by
// EXTEND_TIMEOUT_USEC= (sd_notify(3), since systemd 236). A pull asks for a few minutes
// with each sign of life, so that it may take hours, and one that hangs still ends.
//
// systemd listens to the unit's main process, which is nsrun, not to the nsrun-image that
// it started: that writes into a pipe, and nsrun passes it on. See [Extender] and [Run].
//
// When systemd reads its units again, it forgets the extra time: see [onReload].
package starttimeout
