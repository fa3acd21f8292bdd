package store

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit/container/health"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

func (r *Record) encode() []byte { return kvfile.Encode(r.fields) }

func decodeRecord(data []byte) (r Record, err error) {
	err = kvfile.Decode(data, r.fields)
	return r, err
}

// peek returns a text field of an encoded record, other than its first, without checking the
// record. Values have their line ends escaped, so none can pass for a field.
func peek(record []byte, field string) string {
	_, rest, _ := bytes.Cut(record, []byte("\n"+field+" "))
	quoted, _, _ := bytes.Cut(rest, []byte("\n"))
	text, _ := strconv.Unquote(string(quoted)) // empty if the field is missing
	return text
}

func (r *Record) fields(c *kvfile.Codec) {
	kvfile.Text(c, "name", &r.Name)
	kvfile.Text(c, "id", &r.ID)
	kvfile.Text(c, "image", &r.Image)
	kvfile.Text(c, "digest", &r.Digest)
	kvfile.List(c, "layers", &r.Layers)
	kvfile.Text(c, "rootfs", &r.RootFS)
	kvfile.Text(c, "keptlayer", &r.KeptLayer)
	kvfile.List(c, "command", &r.Command)
	kvfile.Time(c, "created", &r.Created)
	kvfile.Text(c, "unit", &r.Unit)
	kvfile.Text(c, "invocation", &r.Invocation)
	kvfile.Flag(c, "remove", &r.Remove)
	kvfile.Text(c, "stopsignal", &r.StopSignal)
	kvfile.Int(c, "stoptimeout", &r.StopTimeout)
	kvfile.Text(c, "network", &r.Network)
	kvfile.List(c, "networks", &r.Networks)
	kvfile.List(c, "labels", &r.Labels)
	kvfile.List(c, "expose", &r.Expose)
	kvfile.Each(c, "volume", &r.Volumes, encodeVolume, decodeVolume)
	kvfile.List(c, "aliases", &r.Aliases)
	kvfile.Flag(c, "hold", &r.Hold)
	kvfile.Text(c, "pod", &r.Pod)
	kvfile.Text(c, "idsof", &r.IDsOf)
	kvfile.Text(c, "seccomp", &r.Seccomp)
	kvfile.Flag(c, "newprivileges", &r.NewPrivileges)
	kvfile.Text(c, "apparmor", &r.AppArmor)
	r.Details.fields(c)
	checkFields(c, &r.Health)
	kvfile.Time(c, "ended", &r.Ended)
	kvfile.Int(c, "code", &r.Code)
	kvfile.Flag(c, "oomkilled", &r.OOMKilled)
}

func (d *Details) fields(c *kvfile.Codec) {
	kvfile.List(c, "env", &d.Env)
	kvfile.List(c, "secretfiles", &d.SecretFiles)
	kvfile.Text(c, "user", &d.User)
	kvfile.Text(c, "workdir", &d.WorkDir)
	kvfile.Text(c, "hostname", &d.Hostname)
	kvfile.List(c, "capadd", &d.CapAdd)
	kvfile.List(c, "capdrop", &d.CapDrop)
	kvfile.Each(c, "tmpfs", &d.Tmpfs, func(t Tmpfs) []string { return []string{t.Target, t.Options} },
		func(l kvfile.Line) (Tmpfs, error) { return Tmpfs{Target: l.Text(), Options: l.Value(1)}, nil })
	kvfile.Flag(c, "readonly", &d.ReadOnly)
	kvfile.Flag(c, "hostids", &d.HostIDs)
	kvfile.Flag(c, "init", &d.Init)
	kvfile.List(c, "groups", &d.Groups)
	kvfile.Custom(c, "caps", func() []string {
		if d.Caps == 0 {
			return nil
		}
		return []string{strconv.FormatUint(d.Caps, 16)}
	}, func(l kvfile.Line) (err error) {
		d.Caps, err = strconv.ParseUint(l.Text(), 16, 64)
		return err
	})
}

// volumeWords are the words for a volume's switches, in the order of [Volume.switches].
const volumeWords = "readonly noexec slave made ofimage"

func (v *Volume) switches() []*bool {
	return []*bool{&v.ReadOnly, &v.NoExec, &v.Slave, &v.Made, &v.OfImage}
}

func encodeVolume(v Volume) []string {
	var words []string
	for i, word := range strings.Fields(volumeWords) {
		if *v.switches()[i] {
			words = append(words, word)
		}
	}
	values := []string{v.Source, v.Target, v.Name, strings.Join(words, " ")}
	if v.SubPath != "" {
		values = append(values, v.SubPath)
	}
	return values
}

func decodeVolume(l kvfile.Line) (Volume, error) {
	v, words := Volume{Source: l.Text(), Target: l.Value(1), Name: l.Value(2), SubPath: l.Value(4)}, strings.Fields(l.Value(3))
	for i, word := range strings.Fields(volumeWords) {
		*v.switches()[i] = slices.Contains(words, word)
	}
	return v, nil
}

func checkFields(c *kvfile.Codec, h *health.Check) {
	kvfile.List(c, "healthtest", &h.Test)
	kvfile.List(c, "healthstartup", &h.Startup.Test)
	kvfile.Text(c, "healthfailure", &h.OnFailure)
	kvfile.Custom(c, "healthnumbers", func() (values []string) {
		s := h.Startup
		numbers := []int64{ // further ones go to the end
			int64(h.Interval), int64(h.Timeout), int64(h.Retries), int64(h.StartPeriod), int64(h.StartInterval),
			int64(s.Interval), int64(s.Timeout), int64(s.Retries), int64(s.Success), int64(h.LogMax), int64(h.LogBytesMax),
		}
		if slices.ContainsFunc(numbers, func(n int64) bool { return n != 0 }) {
			values = kvfile.FormatInts(numbers...)
		}
		return values
	}, func(l kvfile.Line) error {
		n, err := l.Ints(11)
		s := &h.Startup
		h.Interval, h.Timeout, h.Retries, h.StartPeriod, h.StartInterval = time.Duration(n[0]), time.Duration(n[1]), int(n[2]), time.Duration(n[3]), time.Duration(n[4])
		s.Interval, s.Timeout, s.Retries, s.Success, h.LogMax, h.LogBytesMax = time.Duration(n[5]), time.Duration(n[6]), int(n[7]), int(n[8]), int(n[9]), int(n[10])
		return err
	})
}
