//! Round trips, sizes near the entropy, a stored block, and corrupt input.

use super::*;
use quorate_common::rng::{Rng, SeededRng};

const HUNDREDTHS: CellForm = CellForm::Integer { scale: 2, unit: 1 };

fn bits(value: f64) -> i64 {
    value.to_bits().cast_signed()
}

fn sums(deltas: impl Iterator<Item = i64>) -> Vec<i64> {
    let add = |sum: &mut i64, delta| {
        *sum = sum.wrapping_add(delta);
        Some(*sum)
    };
    deltas.scan(0, add).collect()
}

fn block(form: CellForm, cells: &[i64]) -> Vec<u8> {
    let times: Vec<i64> = (0..cells.len() as i64).map(|row| 1_795_000_000_000 + row * 1_000).collect();
    let mut writer = Writer::new(&times).unwrap();
    writer.push(form, cells).unwrap();
    writer.finish()
}

/// Checks that a column reads back, and returns its bits per row.
fn round_trip(form: CellForm, cells: &[i64]) -> f64 {
    let bytes = block(form, cells);
    let reader = Reader::open(&bytes).unwrap();
    let (mut read, mut values) = (vec![7], vec![7.0]);
    reader.cells(0, form, &mut read).unwrap();
    reader.values(0, form, &mut values).unwrap();
    assert_eq!(&read[1..], cells);
    assert!(
        values[1..].iter().map(|value| bits(*value)).eq(cells.iter().map(|cell| bits(form.value(*cell))))
    );
    (bytes.len() * 8) as f64 / cells.len() as f64
}

fn random_column(rng: &mut SeededRng) -> (CellForm, Vec<i64>) {
    let rows = 1 + [rng.below(5), rng.below(300), rng.below(2_000)][rng.below(3) as usize];
    let (shift, rare, stride) =
        (rng.below(64), 1 + rng.below(200), [1, 1, 3, 4_096, i64::MIN][rng.below(5) as usize]);
    let is_sparse = rng.below(2) == 0;
    let mut draw = |_| match rng.below(rare) {
        0 => [i64::MIN, i64::MAX, rng.u64().cast_signed() >> rng.below(64)][rng.below(3) as usize],
        _ if is_sparse => 0,
        _ => rng.u64().cast_signed() >> shift,
    };
    let mut cells: Vec<i64> = (0..rows).map(|row| draw(row).wrapping_mul(stride)).collect();
    (0..rng.below(3)).for_each(|_| cells = sums(cells.iter().copied()));
    match rng.below(4) {
        0 => (CellForm::Float, cells),
        1 => (CellForm::Float, cells.iter().map(|cell| bits(*cell as f64 / 1_000.0)).collect()),
        2 => (CellForm::Integer { scale: rng.below(12) as u8, unit: 1 + rng.below(512) as u32 }, cells),
        _ => (HUNDREDTHS, cells),
    }
}

#[test]
fn random_columns_round_trip() {
    let mut rng = SeededRng::new(1);
    for _ in 0..1_500 {
        let (form, cells) = random_column(&mut rng);
        round_trip(form, &cells);
    }
    let special = [f64::NAN, -0.0, f64::INFINITY, 5e-324, f64::MAX, f64::from_bits(0x7ff0_0000_0000_0002)];
    round_trip(CellForm::Float, &special.map(bits));
    let widths = (0..ROWS_MAX).map(|_| rng.u64().cast_signed() >> rng.below(64));
    round_trip(CellForm::COUNT, &widths.collect::<Vec<_>>());
}

#[test]
fn columns_take_little_more_than_their_entropy() {
    let mut rng = SeededRng::new(2);
    let mut draw = |below| (0..3_600).map(|_| rng.below(below).cast_signed()).collect::<Vec<i64>>();
    let pages = sums(draw(16).into_iter().map(|pages| pages * 4_096));
    let drifting = sums(draw(16).into_iter().zip(0..).map(|(noise, row)| noise + row / 20));
    let two_rates = sums(draw(2).into_iter().zip(draw(4)).map(|(is_on, noise)| is_on * 1_000_000 + noise));
    let mut stale: Vec<i64> =
        sums(draw(16).into_iter()).iter().map(|cell| bits(*cell as f64 / 100.0)).collect();
    stale[1_000] = 0x7ff0_0000_0000_0002;
    for (name, form, cells, bits_max) in [
        ("constant", HUNDREDTHS, vec![123_456; 3_600], 0.06),
        ("steady", HUNDREDTHS, (0..3_600).map(|row| row * 997).collect(), 0.07),
        ("noise", HUNDREDTHS, draw(1 << 17), 17.1),
        ("seldom", HUNDREDTHS, sums(draw(20).into_iter().map(|it| i64::from(it == 0))), 0.4),
        ("pages", CellForm::COUNT, pages, 4.1),
        ("drifting", CellForm::COUNT, drifting, 4.5),
        ("two rates", CellForm::COUNT, two_rates, 3.2),
        ("decimals with a marker", CellForm::Float, stale, 4.3),
    ] {
        let bits = round_trip(form, &cells);
        assert!(bits < bits_max, "{name}: {bits}");
    }
}

#[test]
fn cumulative_columns_are_stored_as_differences_and_read_in_any_order() {
    let (mut rng, times) = (SeededRng::new(4), Vec::from_iter(0..240));
    let (mut writer, mut counts, mut columns) = (Writer::new(&times).unwrap(), vec![0; 240], Vec::new());
    for column in 0..COLUMNS_MAX {
        let added = sums((0..240).map(|_| rng.below(if column == 0 { 256 } else { 2 }).cast_signed()));
        counts.iter_mut().zip(added).for_each(|(count, added)| *count += added);
        let form = if column < 40 { CellForm::Float } else { CellForm::COUNT };
        let mut cells: Vec<i64> = counts.iter().map(|count| form.cell(*count as f64)).collect();
        cells[200 + column % 3] = 0x7ff0_0000_0000_0002;
        writer.push(form, &cells).unwrap();
        columns.push((form, cells));
    }
    let (bytes, alone) = (writer.finish(), columns.iter().map(|(form, cells)| block(*form, cells).len()));
    assert!(bytes.len() * 2 < alone.sum(), "{}", bytes.len());
    let reader = Reader::open(&bytes).unwrap();
    for column in (0..COLUMNS_MAX).chain((0..200).map(|_| rng.below(64) as usize)) {
        let mut read = Vec::new();
        reader.cells(column, columns[column].0, &mut read).unwrap();
        assert_eq!(read, columns[column].1, "{column}");
    }
    // The next block must not refer to this one.
    writer.push(CellForm::COUNT, &counts).unwrap();
    assert_eq!(writer.finish()[0], VERSION);
}

/// Constant times, the column 5, 7, 9, and one that is greater by 3.
#[test]
fn stored_difference_reads_back() {
    let (stored, mut read) = ([4, 2, 3, 0b10, 1, 4, 1, 0, 10, 2, 0x10, 2, 6], Vec::new());
    Reader::open(stored).unwrap().cells(1, CellForm::COUNT, &mut read).unwrap();
    assert_eq!(read, [8, 10, 12]);
}

#[test]
fn writer_continues_with_the_same_times() {
    let mut writer = Writer::new(&[5, 9, 7]).unwrap();
    let readers = [1, 2].map(|cell| {
        writer.push(CellForm::COUNT, &[cell; 3]).unwrap();
        Reader::open(writer.finish()).unwrap()
    });
    let mut read = Vec::new();
    readers[1].times(&mut read).unwrap();
    readers[1].cells(0, CellForm::COUNT, &mut read).unwrap();
    assert_eq!(read, [5, 9, 7, 2, 2, 2]);
    assert!(readers[1].cells(1, CellForm::COUNT, &mut read).is_err());
    assert!(readers[0].has_times_of(&readers[1]));
    assert!(!readers[0].has_times_of(&Reader::open(block(HUNDREDTHS, &[0; 3])).unwrap()));
    assert!(Writer::new(&[]).is_err() && writer.push(HUNDREDTHS, &[1]).is_err());
    assert_eq!((0..70).filter(|_| writer.push(HUNDREDTHS, &[1; 3]).is_ok()).count(), COLUMNS_MAX);
}

#[test]
fn corrupt_blocks_never_panic() {
    let (mut rng, mut refused) = (SeededRng::new(3), 0);
    for _ in 0..150 {
        let (form, cells) = random_column(&mut rng);
        let whole = block(form, &cells[..cells.len().min(100)]);
        assert!((0..whole.len()).all(|length| Reader::open(&whole[..length]).is_err()));
        for _ in 0..100 {
            let mut bytes = whole.clone();
            bytes[rng.below(whole.len().min(60) as u64) as usize] = rng.u64() as u8;
            let read = Reader::open(bytes).and_then(|reader| {
                reader.times(&mut Vec::new())?;
                reader.values(0, form, &mut Vec::new())
            });
            refused += usize::from(read.is_err());
        }
    }
    assert!(refused > 3_000, "{refused}");
}

/// A block of each coding, as first written. It must stay readable whatever the encoder becomes.
#[test]
fn stored_block_reads_back() {
    const STORED: &[u8] = include_bytes!("format-3.bin");
    let noise = |row: i64| row * row * 7_919 % 13;
    let rows = || 0..202_i64;
    let columns: [(CellForm, Vec<i64>); 8] = [
        (HUNDREDTHS, vec![-5; 202]),
        (HUNDREDTHS, rows().map(noise).collect()),
        (HUNDREDTHS, sums(rows().map(|row| noise(row) * 4_096))),
        (HUNDREDTHS, sums(sums(rows().map(noise)).into_iter())),
        (HUNDREDTHS, sums(rows().map(|row| noise(row) * 9 + row * 3))),
        (HUNDREDTHS, rows().map(|row| row / 150).collect()),
        (
            CellForm::Float,
            rows().map(|row| bits(if row == 9 { f64::INFINITY } else { row as f64 / 4.0 })).collect(),
        ),
        (CellForm::Float, rows().map(|row| bits(1.0 / (noise(row) as f64 + 0.3))).collect()),
    ];
    let times: Vec<i64> = rows().map(|row| row * 1_000 + row % 3).collect();
    let (reader, mut read) = (Reader::open(STORED).unwrap(), Vec::new());
    reader.times(&mut read).unwrap();
    assert_eq!(read, times);
    for (column, (form, cells)) in columns.iter().enumerate() {
        read.clear();
        reader.cells(column, *form, &mut read).unwrap();
        assert_eq!(&read, cells, "{column}");
    }
}
