package visibility

import "testing"

func TestCheckNoProbes(t *testing.T) {
	const image = "[Container]\nImage=busybox\n"
	for text, refused := range map[string]bool{
		image:                                  false,
		image + "[X-Cluster]\nHostPath=/srv\n": true,
		image + "AddDevice=/dev/kvm\n":         true,
		image + "NoSuchKey=1\n[X-Cluster]\nHostPath=/srv\n": true,
	} {
		if err := CheckNoProbes("simulate", "a.service", []byte(text)); (err != nil) != refused {
			t.Errorf("%q: got %v", text, err)
		}
	}
}
