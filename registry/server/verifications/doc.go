// Package verifications shows when the backup repositories were read, and takes requests to read them now.
//
// The rules are in package verification. The leader does the reading.
package verifications
