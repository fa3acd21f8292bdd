package storetest

import "testing"

func TestFreePortReturnsNoPortTwice(t *testing.T) {
	seen := map[int]bool{}
	for range 600 { // by chance alone, about eight would be repeated
		port := FreePort()
		if seen[port] {
			t.Fatalf("got port %d twice", port)
		}
		seen[port] = true
	}
}
