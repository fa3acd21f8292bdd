package contexts

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCredentialsLastAsLongAsAContextUsesThem(t *testing.T) {
	home := t.TempDir()
	s := storeIn(home)
	save := func() Context {
		c, err := s.SaveCredentials(withMachine("m1"), Credentials{Key: []byte("key")})
		must(t, err)
		must(t, s.Save(c))
		return c
	}
	wantFile := func(when, file string, want bool) {
		t.Helper()
		if info, err := os.Stat(file); (err == nil) != want || want && info.Mode() != 0o600 {
			t.Errorf("%s: %v, %v", when, info, err)
		}
	}
	first := save()
	must(t, s.Save(withMachine("m2")))
	wantFile("after a second machine", first.Key, true)
	second := save()
	wantFile("after a renewal", first.Key, false)
	second.Name = "alias"
	must(t, s.Save(second))
	must(t, s.Remove("prod"))
	wantFile("while another context has them", second.Key, true)

	second.Key = filepath.Join(home, "certificate-mine", "client.key")
	must(t, os.Mkdir(filepath.Dir(second.Key), 0o700))
	must(t, os.WriteFile(second.Key, nil, 0o600))
	must(t, s.Save(second))
	wantFile("after the last use", second.Cert, false)
	must(t, s.Remove("alias"))
	wantFile("the user's own key", second.Key, true)
}
