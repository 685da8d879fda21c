//! The text of a cron pattern: its day fields, and what its author may have meant otherwise.

const WEEKDAYS: [&str; 8] = [
    "Sunday",
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
    "Sunday",
];
/// Each field's name, and its number of values.
const FIELDS: [(&str, u32); 5] = [
    ("minute", 60),
    ("hour", 24),
    ("day of month", 31),
    ("month", 12),
    ("day of week", 7),
];

/// The five fields of a pattern.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pattern<'a>([&'a str; 5]);

impl<'a> Pattern<'a> {
    /// `None` for a name such as `@daily`.
    pub(super) fn new(text: &'a str) -> Option<Self> {
        let fields: Vec<_> = text.split_whitespace().collect();
        fields.try_into().ok().map(Self)
    }

    /// Whether Debian's cron needs both day fields to match, and [`super::Rule::Cron`] only one.
    pub(super) fn needs_both_days(self) -> bool {
        let [_, _, day, _, weekday] = self.0;
        let is_wildcard = |it: &str| matches!(it.split(',').next(), Some("*" | "?"));
        (day.starts_with('*') || weekday.starts_with('*'))
            && !is_wildcard(day)
            && !is_wildcard(weekday)
    }

    /// If the pattern needs both day fields, returns the one in which either field matches.
    pub(super) fn with_either_day(self) -> Option<String> {
        let [minute, hour, day, month, weekday] = self.0;
        self.needs_both_days().then(|| {
            let day = day.replacen('*', "1-31", 1);
            let weekday = weekday.replacen('*', "0-7", 1);
            format!("{minute} {hour} {day} {month} {weekday}")
        })
    }

    /// Describes the parts that are valid, but probably not what was meant.
    pub(super) fn warnings(self) -> impl Iterator<Item = String> {
        let steps = self
            .0
            .into_iter()
            .zip(FIELDS)
            .filter_map(|(field, (name, values))| {
                let step = |it: &str| it.split_once('/')?.1.parse::<u32>().ok();
                let part = field.split(',').find(|it| step(it) > Some(values))?;
                Some(format!(
                    "the step of {part:?} exceeds the {values} values of the {name} field, so it \
                 matches only its first value; for a longer interval, use --every or every_ms"
                ))
            });
        steps.chain(self.quartz_warning())
    }

    /// Quartz needs a `?` as the day of month beside a weekday, and has no weekday 0.
    fn quartz_warning(self) -> Option<String> {
        let [_, _, "?", _, weekday] = self.0 else {
            return None;
        };
        let ranges = weekday
            .split(',')
            .filter_map(|it| it.split(['/', '#', 'L', 'l']).next());
        let numbers = ranges
            .flat_map(|it| it.split('-'))
            .filter_map(|it| it.parse::<usize>().ok());
        let number = numbers.min()?;
        let here = WEEKDAYS.get(number)?;
        let quartz = WEEKDAYS.get(number.checked_sub(1)?)?;
        Some(format!(
            "the weekday {number} in {weekday:?} is {here}, because Sunday is 0; Quartz and AWS \
             count from Sunday as 1, and mean {quartz}; write names, as in mon-fri or friL"
        ))
    }
}
