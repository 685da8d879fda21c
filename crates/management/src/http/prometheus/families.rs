//! The counters, gauges and histograms of one scrape.

use std::{fmt, sync::Arc};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder, NoLabelSet, prometheus_text},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
    registry::Registry,
};

use tanda_model::stats::histogram::Histogram;

use crate::http::protocol::Problem;

pub(crate) type Labels = Vec<(&'static str, String)>;

#[derive(Debug, Default)]
pub(crate) struct Families(pub(crate) Vec<Family>);

#[derive(Debug)]
pub(crate) struct Family {
    /// A name that ends in `_total` is a counter, and any other a gauge.
    pub(crate) name: &'static str,
    help: &'static str,
    series: Vec<(Arc<Labels>, f64)>,
    /// A family that has one has no other series.
    histograms: Vec<(Labels, Histogram)>,
}

impl Families {
    pub(crate) fn family(&mut self, name: &'static str, help: &'static str) -> &mut Family {
        self.0.push_mut(Family::new(name, help))
    }

    pub(crate) fn append_to(self, text: &mut String, prefix: Option<&str>) -> Result<(), Problem> {
        let mut registry = prefix.map_or_else(Registry::default, Registry::with_prefix);
        registry.register_collector(Box::new(self));
        prometheus_text::encode(text, &registry)
            .ok()
            .ok_or_else(Problem::stopped)
    }

    /// Adds a metric without labels; `None` leaves it out.
    pub(crate) fn one(
        &mut self,
        name: &'static str,
        help: &'static str,
        value: impl Into<Option<u64>>,
    ) {
        if let Some(value) = value.into() {
            self.family(name, help).add(Labels::new(), value as f64);
        }
    }
}

impl Family {
    pub(crate) const fn new(name: &'static str, help: &'static str) -> Self {
        Self {
            name,
            help,
            series: Vec::new(),
            histograms: Vec::new(),
        }
    }

    pub(crate) fn add_histogram(&mut self, labels: Labels, histogram: &Histogram) {
        self.histograms.push((labels, histogram.clone()));
    }

    fn encode_histograms(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let seconds = |ms| match ms {
            u64::MAX => f64::INFINITY,
            ms => ms as f64 / 1000.0,
        };
        let kind = MetricType::Histogram;
        let mut metric = encoder.encode_descriptor(self.name, self.help, None, kind)?;
        for (labels, it) in &self.histograms {
            let buckets: Vec<_> = it
                .buckets()
                .map(|(ms, count)| (seconds(ms), count))
                .collect();
            let mut series = metric.encode_family(labels)?;
            series.encode_histogram::<NoLabelSet>(
                seconds(it.total_ms),
                it.count(),
                &buckets,
                None,
            )?;
        }
        Ok(())
    }

    pub(crate) fn add(&mut self, labels: impl Into<Arc<Labels>>, value: f64) {
        self.series.push((labels.into(), value));
    }

    /// Adds a label to every series.
    pub(crate) fn label(&mut self, name: &'static str, value: &str) {
        for (labels, _) in &mut self.series {
            Arc::make_mut(labels).push((name, value.to_owned()));
        }
    }
}

impl Collector for Families {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for family in &self.0 {
            if !family.histograms.is_empty() {
                family.encode_histograms(&mut encoder)?;
                continue;
            }
            // The encoder appends the suffix of a counter.
            let counter = family.name.strip_suffix("_total");
            let kind = counter.map_or(MetricType::Gauge, |_| MetricType::Counter);
            let name = counter.unwrap_or(family.name);
            let encode = |value, encoder: MetricEncoder<'_>| match counter {
                Some(_) => ConstCounter::<f64>::new(value).encode(encoder),
                None => ConstGauge::<f64>::new(value).encode(encoder),
            };
            let mut metric = encoder.encode_descriptor(name, family.help, None, kind)?;
            match family.series.as_slice() {
                [(labels, value)] if labels.is_empty() => encode(*value, metric)?,
                series => {
                    for (labels, value) in series {
                        encode(*value, metric.encode_family(&**labels)?)?;
                    }
                }
            }
        }
        Ok(())
    }
}
