use std::{fs, io::ErrorKind, path::Path};

use super::*;

fn read_as<T>(bytes: &[u8], read: impl Fn(&Path) -> io::Result<T>) -> Result<T, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, bytes).unwrap();
    read(file.path()).map_err(|error| reason(&error))
}

fn lines_of(bytes: &[u8]) -> Result<Vec<String>, String> {
    let text = read_as(bytes, |path| read_text(path, Limit::Config))?;
    Ok(text.lines().map(str::to_owned).collect())
}

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

#[test]
fn utf8_and_marked_utf16_give_the_same_lines() {
    for end in ["\n", "\r\n"] {
        let text = format!("a = 1{end}{end}b = \"机房🙂\"{end}");
        let marked = format!("\u{FEFF}{text}");
        let (little, big) = (utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes));
        for bytes in [text.as_bytes(), marked.as_bytes(), &little, &big] {
            assert_eq!(lines_of(bytes).unwrap(), ["a = 1", "", "b = \"机房🙂\""], "{bytes:?}");
            let for_editing = read_as(bytes, |path| read_bytes(path, Limit::Config));
            assert_eq!(for_editing.unwrap(), text.as_bytes());
        }
    }
}

#[test]
fn bytes_of_another_encoding_survive_an_edit_and_are_refused_in_a_password() {
    let latin = b"caf\xE9\n";
    assert_eq!(read_as(latin, |path| read_bytes(path, Limit::Config)).unwrap(), latin);
    assert!(read_as(latin, read_password).unwrap_err().contains("not in UTF-8"));
}

#[test]
fn lone_cr_in_toml_is_named_even_behind_a_comment() {
    for text in ["# note\ra = 1\r", "a = 1\r\r\n"] {
        assert!(toml::clean(text).mistake.unwrap().text.contains("CR without an LF"), "{text:?}");
    }
    assert_eq!(toml::clean("# note\r\na = 1 # note\r\n").mistake, None);
}

#[test]
fn file_that_is_not_text_is_refused_with_the_cause() {
    let unmarked = utf16("a = 1\n", u16::to_le_bytes);
    let cases = [
        (&b"\xFF\xFE\0\0a\0\0\0"[..], "UTF-32"),
        (b"\xFEbin\0\0\0", "NUL bytes"),
        (&unmarked, "UTF-16 without a byte order mark"),
    ];
    for (bytes, cause) in cases {
        let said = lines_of(bytes).unwrap_err();
        assert!(said.contains(cause), "{said}");
    }
    let endless = read_text(Path::new("/dev/zero"), Limit::Export).unwrap_err();
    assert_eq!(endless.kind(), ErrorKind::InvalidData);
    let directory = read_text(Path::new("/"), Limit::Config).unwrap_err();
    assert_eq!(reason(&directory), "this is a directory, not a file");
}

#[test]
fn file_at_the_limit_is_read_and_one_byte_more_is_refused() {
    assert_eq!(lines_of(&vec![b'#'; 1 << 20]).unwrap().len(), 1);
    let said = lines_of(&vec![b'#'; (1 << 20) + 1]).unwrap_err();
    assert!(said.starts_with("the file is larger than 1 MiB"), "{said}");
}

#[test]
fn endless_pipe_is_read_only_up_to_the_limit() {
    use std::{io::Write, os::fd::AsRawFd};
    let (reader, mut writer) = io::pipe().unwrap();
    let writing = std::thread::spawn(move || while writer.write_all(&[b'#'; 4096]).is_ok() {});
    let path = format!("/proc/self/fd/{}", reader.as_raw_fd());
    let error = read_text(Path::new(&path), Limit::Config).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::FileTooLarge);
    drop(reader);
    writing.join().unwrap();
}

#[test]
fn password_file_loses_only_its_byte_order_mark_and_last_line_end() {
    let password = read_as("\u{FEFF} a\rb\u{A0}\r\n".as_bytes(), read_password);
    assert_eq!(password.unwrap(), " a\rb\u{A0}");
}

#[test]
fn pasted_key_loses_its_indentation_and_invisible_characters() {
    let pasted = "  -----BEGIN\u{A0}KEY-----\u{A0}\r\n  AA\u{200B}BB \r\n";
    let plain = read_as(pasted.as_bytes(), |path| read_plain(path, Limit::Config));
    assert_eq!(plain.unwrap(), "-----BEGIN KEY-----\nAABB\n");
}

#[test]
fn invisible_character_is_removed_from_a_name_and_kept_in_a_password_or_path() {
    let cases = [
        ("host", "db\u{200B}1\u{A0}", "db1", "U+200B (zero-width space), which is ignored"),
        ("password", "pw\u{A0}", "pw\u{A0}", "ends in U+00A0 (no-break space)"),
        ("passphrase", "\u{200B}pw", "\u{200B}pw", "contains U+200B"),
        ("data_dir", "/a\u{3000}b", "/a\u{3000}b", "contains U+3000"),
        ("data_dir", "\u{A0}/a", "/a", "which is ignored"),
        ("user", "rep  //of replicas", "rep  //of replicas", "looks like a comment"),
        ("password", "pw\t# old", "pw\t# old", "looks like a comment"),
    ];
    for (key, written, used, note) in cases {
        let cleaned = value::clean(key, written);
        assert_eq!(cleaned.value, used);
        assert!(matches!(&cleaned.notes[..], [one] if one.contains(note)), "{cleaned:?}");
        assert!(!cleaned.notes[0].contains("pw"), "{cleaned:?}");
    }
    for fine in ["a#b", "#a", "http://a", "check -s a --user=b", "👨\u{200D}💻"] {
        assert_eq!(
            value::clean("rack", fine),
            value::Cleaned { value: fine.into(), notes: vec![] }
        );
    }
}

fn table(text: &str) -> ::toml::Table {
    text.parse().unwrap()
}

#[test]
fn toml_pasted_from_a_web_page_reads_as_the_clean_text() {
    let clean = "a = 1 # it's\n\n[b]\n  c = [\"x\", 'y']\n";
    let pasted = clean.replace(' ', "\u{A0}").replace('\n', "\u{200B}\n\u{FEFF}");
    let cleaned = toml::clean(&pasted);
    assert_eq!((table(&cleaned.text), cleaned.notes), (table(clean), vec![]));
}

#[test]
fn toml_note_has_the_line_and_key_of_its_value() {
    let text =
        "a = '''\n'#'''' # \u{FFFD}\n[m.\"x\u{200B}\"]\nr.\"password\"\u{A0}= \"\\\"\u{A0}\"\n";
    let cleaned = toml::clean(text);
    assert_eq!(table(&cleaned.text), table("a = \"'#'\"\nm.x.r.password = '\"\u{A0}'"));
    assert_eq!(cleaned.mistake, None);
    let [note] = &cleaned.notes[..] else { panic!("{cleaned:?}") };
    assert!(note.in_file("f").starts_with("f line 4: the value of password ends in U+00A0"));
}

#[test]
fn toml_mistake_names_a_character_that_only_looks_right() {
    let cases = [
        ("a = “x”", "U+201C (typographic quote)"),
        ("a ＝ 1", "U+FF1D"),
        ("```toml", "code fence"),
        ("a = \"caf\u{FFFD}\"", "not in UTF-8"),
    ];
    for (line, cause) in cases {
        let mistake = toml::clean(&format!("# “fine”\n{line}\n")).mistake.unwrap();
        assert!(mistake.line == 2 && mistake.text.contains(cause), "{mistake:?}");
    }
}

proptest::proptest! {
    #[test]
    fn cleaning_changes_no_password_and_no_line_number(password in "[ a#'\"\\\\\n\u{A0}\u{200B}=\\[]{0,12}") {
        let text = format!("password = {}\nnext = 1\n", ::toml::Value::from(password));
        let cleaned = toml::clean(&text);
        proptest::prop_assert_eq!(table(&cleaned.text), table(&text));
        proptest::prop_assert_eq!(cleaned.text.lines().count(), text.lines().count());
    }
}

#[test]
fn message_shows_no_control_character_and_no_long_value() {
    assert_eq!(quoted("a\u{1B}[2J\n\u{202E}é"), "\"a<U+001B>[2J<U+000A><U+202E>é\"");
    assert!(quoted(&"é".repeat(10_000)).chars().count() < 90);
}

#[test]
fn tilde_is_a_home_directory_only_at_the_start_of_a_path() {
    let expanded = |path: &str| expand_home(Path::new(path));
    assert_eq!(expanded("~/.ssh/id"), home().unwrap().join(".ssh/id"));
    let root = nix::unistd::User::from_name("root").unwrap().unwrap().dir;
    assert_eq!(expanded("~root/id"), root.join("id"));
    for same in ["/a/~/b", "./~", "~no such user/id", ""] {
        assert_eq!(expanded(same), Path::new(same));
    }
}
