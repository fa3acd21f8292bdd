// Package script has the commands that the test scripts of all programs share: exits checks an
// exit code, and message compares output with the golden file of package golden.
//
//	exits 125 nsrun run --volme /a busybox
//	message no-such-flag --volme --volume
//
// Tables, JSON and a container's own output are data: scripts check them with stdout and cmp.
package script
