package overlay

import (
	"crypto/ecdh"
	"encoding/base64"
	"testing"
)

func TestOnlyTheOwnerProvesAKey(t *testing.T) {
	for i := range byte(8) {
		key := NewKey([32]byte{i}, "a")
		private, _ := base64.StdEncoding.DecodeString(key.Private)
		if pair, err := ecdh.X25519().NewPrivateKey(private); err != nil || base64.StdEncoding.EncodeToString(pair.PublicKey().Bytes()) != key.Public {
			t.Errorf("%+v is not an X25519 pair: %v", key, err)
		}
		if !Proves(key.Proof, key.Public, "a") {
			t.Error("the owner's proof is refused")
		}
		for about, proof := range map[string][]byte{
			"a copy": key.Proof, "that of another key": NewKey([32]byte{i, 1}, "b").Proof,
			"none": nil, "a short one": key.Proof[:40], "the neutral point": append([]byte{1}, make([]byte, 95)...),
		} {
			if Proves(proof, key.Public, "b") {
				t.Errorf("%s is accepted", about)
			}
		}
	}
}
