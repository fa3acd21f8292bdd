package run

import (
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
)

// told is a value as a person would say it.
func told(v Volume, t Tmpfs, err error) string {
	if err != nil {
		return err.Error()
	}
	if t.Target != "" {
		return strings.TrimSpace("memory at " + t.Target + " " + t.Options)
	}
	text := "a new volume"
	switch {
	case v.There:
		text = "there anyway"
	case v.Source != "":
		text = v.Source
	case v.Name != "":
		text = "volume " + v.Name
	}
	if v.SubPath != "" {
		text += ", its " + v.SubPath
	}
	text += " at " + v.Target
	for _, is := range []struct {
		so   bool
		word string
	}{{v.ReadOnly, "read-only"}, {v.NoExec, "noexec"}, {v.Slave, "slave"}, {v.NoCopy && v.Source == "", "not filled"}, {v.Own, "given to the user"}} {
		if is.so {
			text += ", " + is.word
		}
	}
	return text
}

// reads compares what a table of values is read as with what is wanted; of errors
// a part will do.
func reads(t *testing.T, table map[string]string, read func(string) string) {
	t.Helper()
	for text, want := range table {
		if got := read(text); !golden.Equal(t, got, want) {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestVolume(t *testing.T) {
	reads(t, map[string]string{
		"/srv:/data":                       "/srv at /data",
		"/srv:/data:ro":                    "/srv at /data, read-only",
		"/srv:/data:ro,z":                  "/srv at /data, read-only",
		"./data:/data":                     "./data at /data",
		"data:/data":                       "volume data at /data",
		"data:/data:nocopy":                "volume data at /data, not filled",
		"data:/data:copy":                  "volume data at /data",
		"x.volume:/data":                   "volume x.volume at /data",
		"/data":                            "a new volume at /data",
		"/a:/b:rslave":                     "/a at /b, slave",
		"/a:/b:/c":                         "pin:option-is-not-known /c",
		"/a:/b:U":                          "/a at /b, given to the user",
		"a/b:/x":                           "pin:neither-path-that-begins a/b",
		"":                                 "pin:place-in-container-must-begin /DIR",
		":/x":                              "pin:does-not-say-what-goes",
		"/a:":                              "pin:does-not-say-what-goes-2",
		"/a:/b:ro:rw":                      "pin:does-not-say-what-goes-3",
		"/a:b":                             "pin:place-in-container-must-begin-2 /DIR",
		"/sys/fs/cgroup:/sys/fs/cgroup:ro": "there anyway at /sys/fs/cgroup",
		"/sys/fs/cgroup/x:/sys/fs/cgroup":  "pin:container-own /sys/fs/cgroup /sys",
		"/sys:/sys/:ro":                    "/sys at /sys/, read-only",
		"/sys:/sys":                        "pin:container-own-2 /sys",
		"/a:/proc/x":                       "pin:container-own-3 /proc/x /proc",
		"/a:/":                             "pin:cant-be-covered",
		"/:/rootfs:ro":                     "pin:would-give-container /run/clusterd",
		"/var/run/docker.sock:/var/run/docker.sock": "pin:gives-root-access",
	}, func(s string) string {
		v, err := Reader{}.Volume(s)
		return told(v, Tmpfs{}, err)
	})
}

func TestMount(t *testing.T) {
	reads(t, map[string]string{
		"type=bind,source=/srv,target=/data":                    "/srv at /data",
		"type=bind,src=/srv,dst=/data,ro":                       "/srv at /data, read-only",
		"type=bind,src=/srv,destination=/data,readonly=true,Z":  "/srv at /data, read-only",
		"type=bind,src=/srv,dst=/data,readonly=false,exec=0":    "/srv at /data, noexec",
		"type=bind,src=/srv,dst=/data,rw=no,relabel=shared":     "/srv at /data, read-only",
		"type=bind,src=/srv,dst=/data,bind-propagation=rslave":  "/srv at /data, slave",
		"source=box,target=/data,volume-nocopy":                 "volume box at /data, not filled",
		"source=box,target=/data":                               "volume box at /data",
		"type=volume,target=/data":                              "a new volume at /data",
		"source=box,target=/data,volume-opt=type=nfs":           "pin:volumes-are-directories",
		"type=tmpfs,target=/data":                               "memory at /data",
		"type=tmpfs,target=/data,tmpfs-size=64m,mode=1777,exec": "memory at /data size=67108864,mode=1777,exec",
		"type=tmpfs,target=/data,size=1k,ro,notmpcopyup":        "memory at /data size=1024,ro",
		"type=tmpfs,source=/x,target=/data":                     "pin:tmpfs-comes-from-nowhere source=",
		"type=tmpfs,target=/data,size=many":                     "pin:not-size many 64m 1g",
		"type=tmpfs,target=/data,mode=rwx":                      "pin:not-mode mode=rwx tmpfs-mode=1777",
		"type=bind,source=srv,target=/data":                     "pin:bind-comes-from-path source=/PATH",
		"type=volume,source=/srv,target=/data":                  "pin:not-name-of-volume source=/srv type=bind",
		"type=glob,source=x,target=/data":                       "pin:type-glob-is-not-supported",
		"type=image,target=/data":                               "pin:does-not-say-which-image source=IMAGE",
		"type=image,source=x,target=/proc":                      "pin:container-own /proc",
		"type=volume,source=xx,target=/data,subpath=a":          "volume xx, its a at /data",
		"source=xx,target=/data,subpath=/a//b/":                 "volume xx, its a/b at /data",
		"source=xx,target=/data,subpath=.":                      "volume xx at /data",
		"source=xx,target=/data,subpath=a/../../b":              "pin:subpath-leads-up a/../../b",
		"target=/data,subpath=a":                                "pin:subpath-needs-source source=VOLUME",
		"type=bind,source=/srv":                                 "pin:does-not-say-where target=/DIR",
		"type=bind,source=/srv,target=/data,size=1m":            "pin:goes-with size=1048576 type=tmpfs",
		"type=bind,source=/srv,target=/data,frob":               "pin:option-is-not-supported frob",
		"source=db,target=/data,volume-subpath=main":            "volume db, its main at /data",
		"type=bind,source=/srv,target=/data,ro=maybe":           "pin:neither-true-nor-false ro=maybe",
		"type=bind,source=/srv,target=/data,nosuid=false":       "pin:always-so nosuid=false",
		`type=bind,"source=/a,b",target=/data`:                  "pin:quotes-inside-are-not-read",
		"type=bind,source=/run,target=/data":                    "pin:gives-root-access",
	}, func(s string) string { return told(Reader{}.Mount(s)) })
}

func TestDevice(t *testing.T) {
	reads(t, map[string]string{
		"/dev/fuse":                 "{/dev/fuse /dev/fuse false false false}",
		"-/dev/kvm:/dev/x:rwm":      "{/dev/kvm /dev/x true false false}",
		"-a.com/gpu=0:1":            "{a.com/gpu=0:1  true false false}",
		"/dev/sda:rw":               "{/dev/sda /dev/sda false false false}",
		"/dev/sda:mr":               "{/dev/sda /dev/sda false false true}",
		"/dev/sda:ro":               "pin:access-ro-is-not-known",
		"/etc/passwd":               "pin:not-device",
		"/dev/fuse:/dev/pts/1":      "pin:container-own /dev/pts/1 /dev/pts --device=/dev/fuse:/dev/NAME",
		"/dev/fuse:/dev/x:/dev/y:r": "pin:not-device-2",
	}, func(s string) string {
		d, err := Reader{}.Device(s)
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(d)
	})
}

// TestOpen: what systemd fills in later is not judged, the rest is.
func TestOpen(t *testing.T) {
	r := Reader{Open: func(s string) bool { return strings.ContainsAny(s, "%$") }}
	for _, s := range []string{"%h/x:/c:rw", "/srv/%i:$DIR:$HOW", "${ALL}", "data-%i:/data", "/a:/b:${X:-ro}"} {
		if _, err := r.Volume(s); err != nil {
			t.Errorf("%s: %v", s, err)
		}
	}
	for _, s := range []string{"$ALL", "type=bind,source=%h,target=/a", "type=tmpfs,target=$X,size=$Y", "type=volume,source=a%i,target=/a"} {
		if _, _, err := r.Mount(s); err != nil {
			t.Errorf("%s: %v", s, err)
		}
	}
	for _, s := range []string{"/:/x%i", "%h:/proc", "/a:/b%i:frob"} {
		if v, err := r.Volume(s); err == nil {
			t.Errorf("%s: %+v, want an error", s, v)
		}
	}
}

func FuzzValues(f *testing.F) {
	for _, s := range []string{
		"/a:/b:ro,z", "name:/b", "./a:/b:noexec", "type=bind,src=/a,dst=/b,ro", "type=tmpfs,dst=/b,size=1m",
		"source=a,target=/b", "-/dev/zero:/dev/x:rwm", "64m", "/dev/../etc/passwd", "nvidia.com/gpu=all",
	} {
		f.Add(s)
	}
	sound := func(v Volume) bool {
		return path.IsAbs(v.Target) && (v.Source == "" || v.Name == "") && (v.Name == "" || IsName(v.Name))
	}
	soundDevice := func(d Device) bool {
		if IsCDIName(d.Source) {
			return d.Target == ""
		}
		return strings.HasPrefix(d.Source, "/dev/") && d.Target != ""
	}
	open := Reader{Open: func(string) bool { return true }}
	f.Fuzz(func(t *testing.T, s string) {
		if v, err := (Reader{}).Volume(s); err == nil && !sound(v) {
			t.Errorf("--volume=%q is %+v", s, v)
		}
		if v, m, err := (Reader{}).Mount(s); err == nil && m.Target == "" && !sound(v) {
			t.Errorf("--mount=%q is %+v", s, v)
		}
		if d, err := (Reader{}).Device(s); err == nil && !soundDevice(d) {
			t.Errorf("--device=%q is %+v", s, d)
		}
		if n, err := ParseSize(s); err == nil && n == 0 {
			t.Errorf("%q is a size of nothing", s)
		}
		open.Volume(s) // whatever is left open, nothing panics
		open.Mount(s)
		open.Device(s)
		open.Tmpfs(s)
	})
}

func TestAddresses(t *testing.T) {
	for s, want := range map[string]bool{
		"1.2.3.4": true, "255.255.255.255": true, "::": true, "::1": true, "fe80::1%eth0": true, "::ffff:1.2.3.4": true,
		"": false, "1.2.3": false, "1.2.3.256": false, "01.2.3.4": false, "a.b.c.d": false, "host": false, "a:b": false, "::x": false,
		"::1%a\nnameserver 6.6.6.6": false, "::1%": false, "fe80::1%eth0 b": false,
	} {
		if IsAddress(s) != want {
			t.Errorf("%q: %v, want %v", s, !want, want)
		}
	}
}

func TestImage(t *testing.T) {
	reads(t, map[string]string{
		"nginx": "", "docker.io/library/nginx:1.27": "", "app.image": "", "oci:/srv/app": "", "docker://quay.io/app": "", "[::1]:5000/app": "",
		"":                        "pin:is-empty",
		"Nginx":                   "pin:names-are-lower-case",
		"nginx:latest:1":          "pin:letters-and-digits-joined",
		"https://docker.io/nginx": "pin:written-without docker.io/nginx",
		"...":                     "pin:letters-and-digits-joined-2",
		"--rm":                    "pin:letters-and-digits-joined-3 --rm",
		"nginx@sha256:01":         "pin:followed-by-lower-case-hexadecimal-digits sha256:01 sha256 64",
	}, func(s string) string {
		if err := (Reader{}).Image(s); err != nil {
			return err.Error()
		}
		return ""
	})
}
