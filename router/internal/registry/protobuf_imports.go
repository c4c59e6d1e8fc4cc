package registry

import (
	"fmt"
	"path"
	"strings"
)

// builtinImports returns the files that Confluent's registry has built in, so that producers
// register no references to them. Only names and numbers matter here. make test-formats compares
// the google/type declarations with Google's package.
func builtinImports() map[string]string {
	files := map[string]string{
		"confluent/type/decimal": declare("Decimal", "bytes value, uint32 precision, int32 scale"),
		"confluent/type/variant": declare("Variant", "bytes metadata, bytes value"),
		"confluent/meta": `import "google/protobuf/descriptor.proto";` +
			declare("Meta", "string doc, map<string,string> params, repeated string tags, repeated Rule rules") +
			declare("Rule", "string name, string doc, string expr, string sql") +
			metaOption("File", "file") + metaOption("Message", "message") + metaOption("Field", "field") +
			metaOption("Enum", "enum") + metaOption("EnumValue", "enum_value"),

		"google/type/calendar_period": declareEnum("CalendarPeriod", "CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR"),
		"google/type/color": `import "google/protobuf/wrappers.proto";` +
			declare("Color", "float red, float green, float blue, google.protobuf.FloatValue alpha"),
		"google/type/date": declare("Date", "int32 year, int32 month, int32 day"),
		"google/type/datetime": `import "google/protobuf/duration.proto";` +
			declare("DateTime", "int32 year, int32 month, int32 day, int32 hours, int32 minutes, int32 seconds, int32 nanos",
				"oneof time_offset {", numbered(8, "google.protobuf.Duration utc_offset, TimeZone time_zone"), "}") +
			declare("TimeZone", "string id, string version"),
		"google/type/dayofweek": declareEnum("DayOfWeek", "DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY"),
		"google/type/decimal":   declare("Decimal", "string value"),
		"google/type/expr":      declare("Expr", "string expression, string title, string description, string location"),
		"google/type/fraction":  declare("Fraction", "int64 numerator, int64 denominator"),
		"google/type/interval": `import "google/protobuf/timestamp.proto";` +
			declare("Interval", "google.protobuf.Timestamp start_time, google.protobuf.Timestamp end_time"),
		"google/type/latlng":         declare("LatLng", "double latitude, double longitude"),
		"google/type/localized_text": declare("LocalizedText", "string text, string language_code"),
		"google/type/money":          declare("Money", "string currency_code, int64 units, int32 nanos"),
		"google/type/month": declareEnum("Month",
			"MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER"),
		"google/type/phone_number": "message PhoneNumber {" + declare("ShortCode", "string region_code, string number") +
			"oneof kind {" + numbered(1, "string e164_number, ShortCode short_code") + "}" + numbered(3, "string extension") + "}",
		"google/type/postal_address": declare("PostalAddress", "int32 revision, string region_code, string language_code, "+
			"string postal_code, string sorting_code, string administrative_area, string locality, string sublocality, "+
			"repeated string address_lines, repeated string recipients, string organization"),
		"google/type/quaternion": declare("Quaternion", "double x, double y, double z, double w"),
		"google/type/timeofday":  declare("TimeOfDay", "int32 hours, int32 minutes, int32 seconds, int32 nanos"),
	}
	sources := map[string]string{}
	for name, body := range files {
		sources[name+".proto"] = fmt.Sprintf(`syntax = "proto3"; package %s; %s`, strings.ReplaceAll(path.Dir(name), "/", "."), body)
	}
	return sources
}

func declare(name, fields string, rest ...string) string {
	return "message " + name + " {" + numbered(1, fields) + strings.Join(rest, "") + "}"
}

func declareEnum(name, symbols string) string {
	return "enum " + name + " {" + numbered(0, strings.ReplaceAll(symbols, " ", ", ")) + "}"
}

func metaOption(target, prefix string) string {
	return fmt.Sprintf("extend google.protobuf.%sOptions { Meta %s_meta = 1088; }", target, prefix)
}

func numbered(first int, list string) (text string) {
	for i, item := range strings.Split(list, ", ") {
		text += fmt.Sprintf("%s = %d;", item, first+i)
	}
	return text
}
