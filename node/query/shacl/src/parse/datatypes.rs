//! Which literals are well-formed: those of XML Schema's datatypes (XML Schema 1.1, part 2,
//! sections 3.3 and 3.4), and geometries.

use beam_geo::Geometry;
use beam_wire::term::XSD;

/// The datatypes whose values the engine parses.
const PARSED: &str = "boolean integer decimal float double long int short byte unsignedLong \
                      unsignedInt unsignedShort unsignedByte positiveInteger negativeInteger \
                      nonNegativeInteger nonPositiveInteger dateTime dateTimeStamp date time \
                      gYear gYearMonth gMonthDay gMonth gDay duration yearMonthDuration \
                      dayTimeDuration";

/// A name without a colon.
const LOCAL_NAME: &str = r"[\i-[:]][\c-[:]]*";
/// A digit of Base64. A space may follow each but the last.
const DIGIT: &str = "([A-Za-z0-9+/] ?)";

/// Whether a literal of a datatype is well-formed only if the engine finds its value.
pub fn is_parsed(datatype: &str) -> bool {
    Geometry::is_datatype(datatype)
        || PARSED.split(' ').any(|name| datatype.strip_prefix(XSD) == Some(name))
}

/// The regular expression, in XPath's syntax, that a literal of a datatype must match.
pub fn grammar(datatype: &str) -> Option<String> {
    let list_of = |item: &str| format!("{item}( {item})*");
    let grammar = match datatype.strip_prefix(XSD)? {
        "dateTimeStamp" => ".*(Z|[+-][0-9]{2}:[0-9]{2})".into(),
        "hexBinary" => "([0-9a-fA-F]{2})*".into(),
        "base64Binary" => {
            format!(
                "(({DIGIT}{{4}})*({DIGIT}{{3}}[A-Za-z0-9+/]|{DIGIT}{{2}}[AEIMQUYcgkosw048] \
                 ?=|{DIGIT}[AQgw] ?= ?=))?"
            )
        }
        "language" => "[a-zA-Z]{1,8}(-[a-zA-Z0-9]{1,8})*".into(),
        "normalizedString" => r"[^\r\n\t]*".into(),
        "token" => format!("({})?", list_of(r"[^\r\n\t ]+")),
        "NMTOKEN" => r"\c+".into(),
        "NMTOKENS" => list_of(r"\c+"),
        "Name" => r"\i\c*".into(),
        "NCName" | "ID" | "IDREF" | "ENTITY" => LOCAL_NAME.into(),
        "IDREFS" | "ENTITIES" => list_of(LOCAL_NAME),
        "QName" | "NOTATION" => format!("{LOCAL_NAME}(:{LOCAL_NAME})?"),
        _ => return None,
    };
    Some(format!("^({grammar})$"))
}
