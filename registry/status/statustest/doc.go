// Package statustest prepares records for the tests of package status and the packages below it.
package statustest
