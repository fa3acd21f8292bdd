// Package screentest gives tests a pseudo terminal, and tells them what a person would see on it.
//
// It knows the escape sequences that clusterctl draws with. Any other one fails the test.
package screentest
