//! Compiles the functions of GeoSPARQL.

use super::Compiler;
use super::block::Block;
use crate::Result;
use crate::plan::expression::{Anchor, Code, Evaluation, GeometryCode, SpatialCode, Uses};
use beam_functions::constant_geometry;
use beam_sparql::Child;
use beam_sparql::algebra::{Expression as E, Function};
use oxrdf::{Term, Variable};
use std::sync::Arc;

impl Compiler<'_> {
    pub(super) fn spatial_call(
        &mut self,
        block: &mut Block,
        uses: &mut Uses,
        function: &'static Function,
        arguments: &[E],
    ) -> Result<Code> {
        // A view lacks most literals of its subjects, and a fragment has no way to return a notice.
        uses.is_local = true;
        uses.follows_look_ups = !self.spatial_predicates.is_empty();
        self.meter.take(size_of::<SpatialCode>())?;

        let (first, others) = arguments.split_at(function.geometries());
        let geometries = first
            .iter()
            .map(|argument| self.geometry(block, uses, argument))
            .collect::<Result<Vec<_>>>()?;
        let rest = others
            .iter()
            .map(|argument| self.folded_code(block, uses, argument))
            .collect::<Result<Vec<_>>>()?;

        let mut constants: Vec<Option<&Term>> = vec![None; first.len()];
        constants.extend(rest.iter().map(Code::constant));
        let call = self.prepare(function, &constants)?;
        for geometry in &geometries {
            if let (GeometryCode::Given(Anchor::Constant(geometry)), Some(call)) =
                (geometry, call.spatial())
            {
                call.check_constant(geometry, self.meter).map_err(|error| self.failure(error))?;
            }
        }
        let reach = function.reach(&constants[first.len()..]);
        Ok(Code::Spatial(Box::new(SpatialCode { call, geometries, rest, reach })))
    }

    fn geometry(
        &mut self,
        block: &mut Block,
        uses: &mut Uses,
        argument: &E,
    ) -> Result<GeometryCode> {
        if let E::Variable(variable) = argument {
            let var = self.used(uses, variable);
            uses.geometries.insert(var);
            return Ok(GeometryCode::Given(Anchor::Variable(var)));
        }

        let reserved = self.meter.reserved();
        let code = self.folded_code(block, uses, argument)?;
        let Some(term) = code.constant() else { return Ok(GeometryCode::Computed(code)) };
        let on = Evaluation { cx: self.cx, meter: self.meter };
        let geometry = constant_geometry(term, &on).map_err(|error| self.failure(error))?;
        self.meter.set_reserved(reserved);
        self.meter.take(geometry.bytes())?;
        Ok(GeometryCode::Given(Anchor::Constant(Arc::new(geometry))))
    }

    /// Moves the computed side of a relation into a BIND, so that it is computed once for all rows
    /// of the other side, and can be searched for. None if the condition has another form.
    pub(super) fn with_bound_operand(
        &mut self,
        block: &mut Block,
        condition: &E,
    ) -> Result<Option<E>> {
        let E::Call(function, operands) = condition else { return Ok(None) };
        let (position, other) = match &operands[..] {
            _ if !function.is_spatial() || function.reach(&[]).is_none() => return Ok(None),
            [E::Call(..), E::Variable(other)] => (0, other),
            [E::Variable(other), E::Call(..)] => (1, other),
            _ => return Ok(None),
        };
        let (mut varies, mut reads_other) = (false, false);
        operands[position].variables(&mut |variable| {
            varies = true;
            reads_other |= variable == other;
        });
        if !varies || reads_other || Child::Expression(&operands[position]).is_volatile() {
            return Ok(None);
        }

        let variable = Variable::new_unchecked(format!("_:geometry {}", self.number()));
        let var = self.var(&variable);
        self.bind(block, var, &operands[position])?;
        let mut sides = vec![E::Variable(other.clone())];
        sides.insert(position, E::Variable(variable));
        Ok(Some(E::Call(function, sides)))
    }
}
