// Package guests boots the virtual machines in which the tests of package kernel run.
package guests
