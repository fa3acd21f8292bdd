package server

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
)

const (
	// proxyMetricsWait is well below the 10 s that Prometheus gives a scrape.
	proxyMetricsWait = 2 * time.Second
	// proxyMetricsMax bounds what is read from a program that faces the internet.
	proxyMetricsMax    = 32 << 20
	proxyMetricsPrefix = "clusterd_ingress_"
)

// proxyMetrics are those of this machine's proxy, if it has one. They never make a scrape fail.
func proxyMetrics(ctx context.Context, proxy *api.Client) prometheus.Gatherer {
	own := prometheus.NewRegistry()
	if proxy == nil {
		return own
	}
	families, err := scrapeProxy(ctx, proxy)
	if errors.Is(err, fs.ErrNotExist) {
		return own
	}
	up := prometheus.NewGauge(prometheus.GaugeOpts{Name: proxyMetricsPrefix + "up", Help: "1 if the proxy of this ingress machine answers."})
	own.MustRegister(up)
	if err != nil {
		return own
	}
	up.Set(1)
	all := prometheus.Gatherers{own, prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return families, nil })}
	consistent, _ := all.Gather() // it leaves out what is not
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return consistent, nil })
}

func scrapeProxy(ctx context.Context, proxy *api.Client) ([]*dto.MetricFamily, error) {
	ctx, cancel := context.WithTimeout(ctx, proxyMetricsWait)
	defer cancel()
	res, err := rpc.Open(ctx, proxy, ingress.MetricsCall, api.None{})
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(io.LimitReader(res.Body, proxyMetricsMax))
	maps.DeleteFunc(families, func(name string, _ *dto.MetricFamily) bool { return !strings.HasPrefix(name, proxyMetricsPrefix) })
	return slices.Collect(maps.Values(families)), err
}
