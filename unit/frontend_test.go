package unit

import "testing"

func TestMayHaveAddress(t *testing.T) {
	for text, want := range map[string]bool{
		"[X-Cluster]\nAddress=192.0.2.1/24\n":                                    true,
		"[Service]\nIPAddressDeny=any\n[X-Cluster]\n\t Address = 192.0.2.1/24\n": true,
		"[Service]\nIPAddressDeny=any\nRestrictAddressFamilies=AF_UNIX\n":        false,
	} {
		if got := MayHaveAddress([]byte(text)); got != want {
			t.Errorf("%q: got %v", text, got)
		}
	}
}
